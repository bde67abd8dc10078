package backup

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

const (
	// keptContinuous is the number of the newest continuous backups that are always kept.
	keptContinuous = 3
	// maxExamined limits the files that one pruning reads, so that it does not delay the next backup.
	maxExamined = 8
)

// retention removes outdated continuous backups, and never a full one. A file with key material
// that no other retained file has stays as long as a full backup of its age would.
type retention struct {
	// files caches what was read, by path. A finished file never changes.
	files map[string]*retained
}

type retained struct {
	path     string
	record   record
	material materialSet // nil before it is read, and if that fails
	examined bool
}

// sound reports whether the file may stand in for older ones.
func (f *retained) sound() bool { return f.record.problem(filepath.Base(f.path)) == "" }

// pruning is one run of retention.prune.
type pruning struct {
	*retention
	storage  *Storage
	root     *rootkey.Ring
	newest   Written
	examined int
}

// prune runs after a complete and verified backup.
func (r *retention) prune(ctx context.Context, request Request, newest Written) error {
	if newest.record.Lineage == nil {
		return nil
	}
	p := pruning{retention: r, storage: request.Storage, root: newest.root, newest: newest}

	full, err := p.list(ctx, request.To)
	if err != nil {
		return err
	}
	continuous, err := p.list(ctx, parent(newest.Path))
	if err != nil {
		return err
	}
	r.forgetOthers(slices.Concat(full, continuous))

	own := &retained{path: newest.Path, record: newest.record, material: newest.material}
	own.examined = own.material != nil
	own.record.Lineage = nil // see read
	r.files[own.path] = own

	// The newest file goes first even if the clock was wrong. Others count only if it descends from them.
	continuous = slices.DeleteFunc(continuous, func(path string) bool {
		return path == newest.Path || !newest.record.Lineage.includes(continuousID(path))
	})
	continuous = slices.Insert(continuous, 0, newest.Path)
	if len(continuous) <= keptContinuous {
		return nil
	}
	return p.thin(ctx, continuous, p.fullBackups(ctx, full, max(request.Keep, 1)), request.Keep)
}

// thin decides about continuous backups, newest first. full are the newest sound full backups.
func (p *pruning) thin(ctx context.Context, paths []string, full []*retained, keep int) error {
	covered := make(materialSet)
	undo := p.undoPoints(ctx, paths)

	for n, path := range paths {
		file, err := p.read(ctx, path)
		if err != nil || file.record.ID != continuousID(path) {
			continue // it may be anything
		}

		// With as many newer full backups, --keep would remove a full backup too.
		older := func(f *retained) bool { return f.record.Lineage == nil || !f.record.Lineage.includes(file.record.ID) }
		expired := keep > 0 && len(full) == keep && !slices.ContainsFunc(full, older)

		if n >= keptContinuous && !undo[path] && (expired || p.isRedundant(ctx, file, covered, full)) {
			if err := p.storage.remove(ctx, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				for _, older := range paths[n+1:] { // if no deletion ever works, the cache must not grow
					delete(p.files, older)
				}
				return err
			}
		} else if file.sound() {
			maps.Copy(covered, p.material(ctx, file))
		}
	}
	return ctx.Err()
}

// isRedundant reports whether other files have all the key material of a file. It caches only the
// rest, because those files are in turn removed only if they are redundant or have expired.
func (p *pruning) isRedundant(ctx context.Context, file *retained, covered materialSet, full []*retained) bool {
	if p.material(ctx, file) == nil {
		return false
	}

	file.material = file.material.without(covered)
	if len(file.material) > 0 && len(full) > 0 { // the newer continuous backups usually save this download
		file.material = file.material.without(p.material(ctx, full[0]))
	}
	return len(file.material) == 0
}

// list returns the files of the series in a directory, with the latest name first.
func (p *pruning) list(ctx context.Context, dir string) ([]string, error) {
	paths, err := p.storage.List(ctx, dir)
	slices.Reverse(paths)

	return slices.DeleteFunc(paths, func(path string) bool {
		return !strings.HasPrefix(filepath.Base(path), seriesPrefix(p.newest.record.Lineage.Series))
	}), err
}

// fullBackups returns the first sound ancestors among the files.
func (p *pruning) fullBackups(ctx context.Context, paths []string, limit int) (files []*retained) {
	for _, path := range paths {
		if len(files) == limit {
			break
		}
		if file, err := p.read(ctx, path); err == nil && file.sound() && p.newest.record.Lineage.includes(file.record.ID) {
			files = append(files, file)
		}
	}

	for _, file := range files[min(len(files), 1):] { // only the newest one's is needed
		file.material = nil
		file.examined = false
	}
	return files
}

func (r *retention) forgetOthers(paths []string) {
	files := make(map[string]*retained)
	for _, path := range paths {
		if file := r.files[path]; file != nil {
			files[path] = file
		}
	}
	r.files = files
}

func (p *pruning) read(ctx context.Context, path string) (*retained, error) {
	if p.files[path] == nil {
		rec, err := p.storage.readRecord(ctx, path, p.root)
		if err != nil {
			return nil, err
		}
		if continuousID(path) != "" {
			rec.Lineage = nil // it is large, and there may be many files
		}
		p.files[path] = &retained{path: path, record: rec}
	}
	return p.files[path], nil
}

// material returns nil if the file's key material is unknown.
func (p *pruning) material(ctx context.Context, file *retained) materialSet {
	if file.examined || p.examined == maxExamined {
		return file.material
	}
	p.examined++

	from := archive{storage: p.storage}
	_ = from.withDatabase(ctx, file.path, p.root, func(i *installation.Installation) (err error) {
		file.examined = true // an earlier failure may be temporary
		file.material, err = readMaterial(sqlstore.WithoutChecks(ctx), i)
		return err
	})
	return file.material
}
