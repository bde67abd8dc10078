package backup

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/backup/lastcopy"
)

// deletionProbe ends the name of a file that does not exist. Deleting it tests the permission, even
// under a policy that applies only to the names of backups.
const deletionProbe = "deletion-probe" + fileSuffix

// pruner carries out the decisions of retention. It never removes a full backup.
type pruner struct {
	cache  fileCache
	denied bool // the last deletion has failed
}

// prune runs after a complete and verified backup. It stops at the first failed deletion.
func (p *pruner) prune(ctx context.Context, b newBackup, now time.Time) error {
	if b.record.Lineage == nil {
		return nil
	}

	if p.denied { // files accumulate meanwhile, so even listing them would take ever more requests
		probe := Join(parent(b.path), seriesPrefix(b.record.Lineage.Series)+deletionProbe)
		if err := removeIfExists(ctx, b.store, probe); err != nil {
			return err
		}
	}

	full, err := listSeries(ctx, b, DestinationOf(b.path))
	if err != nil {
		return err
	}
	continuous, err := listSeries(ctx, b, parent(b.path))
	if err != nil {
		return err
	}
	p.cache = p.cache.only(slices.Concat(full, continuous))

	run := pruning{
		cachedStore: cachedStore{store: b.store, files: p.cache, now: now},
		rules:       retention{newest: b.path, lineage: *b.record.Lineage, keep: b.keep, now: now},
		copies:      make(copies),
		inventory:   b.inventory,
	}
	if !run.addNewest(ctx, b) {
		return nil // the job will replace it
	}
	run.sources = []string{b.path}
	run.readFullBackups(ctx, full)

	err = run.thin(ctx, continuous)
	p.denied = err != nil
	return err
}

// listSeries returns the files of a backup's series in a directory, with the latest name first.
func listSeries(ctx context.Context, b newBackup, dir string) ([]string, error) {
	paths, err := b.store.List(ctx, dir)
	slices.Reverse(paths)

	return slices.DeleteFunc(paths, func(path string) bool {
		return !strings.HasPrefix(filepath.Base(path), seriesPrefix(b.record.Lineage.Series))
	}), err
}

func removeIfExists(ctx context.Context, store fileStore, path string) error {
	if err := store.remove(ctx, path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// pruning is one run of pruner.prune.
type pruning struct {
	cachedStore
	rules retention
	// unconfirmed are the files behind rules.full, until they have been read again.
	unconfirmed []string

	// sources stay in any case. They are added to copies only when needed, because the first one
	// usually has everything, which saves downloading the others.
	sources []string
	added   int
	copies  copies

	inventory  lastcopy.Inventory // of the newest backup
	lastCopies []lastcopy.File    // that stay for existing keys, with the latest name first
}

// readFullBackups sets rules.full. Only the newest full backup may stand in for continuous ones,
// because --keep removes the others sooner.
func (p *pruning) readFullBackups(ctx context.Context, paths []string) {
	isNewest := true

	for _, path := range paths {
		h := p.header(ctx, path)
		if !h.sound || !p.rules.lineage.includes(h.id) {
			isNewest = isNewest && h.readable
			continue
		}

		if isNewest {
			p.sources = append(p.sources, path)
			isNewest = false
		}

		p.rules.full = append(p.rules.full, h.lineage)
		p.unconfirmed = append(p.unconfirmed, path)
		if len(p.rules.full) >= p.rules.keep {
			break
		}
	}

	p.failures = 0 // archived full backups must not keep the continuous ones from being read
}

// thin removes the outdated files among the continuous backups.
func (p *pruning) thin(ctx context.Context, paths []string) error {
	decisions := p.rules.apply(paths, func(path string) bool { return p.header(ctx, path).sound })

	kept := slices.Clone(p.sources)
	for _, d := range decisions {
		if d.verdict == keepFile {
			kept = append(kept, d.path)
		}
	}
	defer p.files.shrink(kept)
	p.reviewLastCopies(ctx, decisions)

	for _, d := range decisions {
		switch {
		case d.verdict == keepFile:
			p.sources = append(p.sources, d.path)
		case p.holdsLastCopy(d.path):
		case d.verdict == removeIfRedundant && !p.isDispensable(ctx, d.path):
		case d.verdict == removeFile && !p.confirmFullBackups(ctx):
			return nil // the next pruning decides without the cache
		case p.header(ctx, d.path).id != continuousID(d.path): // it may be anything
		case p.mayHaveLastCopy(ctx, d.path):
		default:
			if err := removeIfExists(ctx, p.store, d.path); err != nil {
				return err
			}
		}
	}
	return nil
}

// confirmFullBackups reports whether the full backups that make files expire are still readable.
func (p *pruning) confirmFullBackups(ctx context.Context) bool {
	for _, path := range p.unconfirmed {
		cached := p.header(ctx, path)
		if r, err := p.store.record(ctx, path); err != nil || r.ID != cached.id {
			delete(p.files, path)
			return false
		}
	}

	p.unconfirmed = nil
	return true
}

// isDispensable reports whether other files have a file's key material, and are still there.
// Otherwise the file stays, and stands in for older ones.
func (p *pruning) isDispensable(ctx context.Context, path string) bool {
	file := p.file(path)

	// What was unique last time saves the download of a file that must still stay. It never
	// justifies a removal, because the copies of the other material may have been lost since.
	if file.unique == nil || p.findCopies(ctx, file.unique) {
		material := p.material(ctx, path)
		if material == nil {
			return false
		}
		if p.findCopies(ctx, material) {
			return p.areUnchanged(ctx, p.copies.holders(material))
		}
		file.unique = p.copies.lacking(material)
	}

	if p.header(ctx, path).sound {
		p.copies.add(path, file.unique)
	}
	return false
}

// findCopies reads sources until it has found all of the material.
func (p *pruning) findCopies(ctx context.Context, material materialSet) bool {
	for !p.copies.isRedundant(material) {
		if p.added == len(p.sources) {
			return false
		}

		if source := p.sources[p.added]; p.header(ctx, source).sound {
			p.copies.add(source, p.material(ctx, source))
		}
		p.added++
	}
	return true
}
