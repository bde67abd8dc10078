package backup

import (
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/backup/lastcopy"
	"keyward/internal/base/backupfile"
)

// cachedCopies is what pruning knows about the key material in a file's cluster backups.
type cachedCopies struct {
	stamp  stamp           // from before they were read
	copies lastcopy.Copies // nil if they can never be read
	isLast bool            // an existing key needs the file
}

// reviewLastCopies sets p.lastCopies to the files that earlier prunings have kept, and that are
// still needed. The others are decided anew.
func (p *pruning) reviewLastCopies(ctx context.Context, decisions []decision) {
	var earlier []lastcopy.File
	for _, d := range decisions {
		if p.holdsLastCopy(d.path) {
			earlier = append(earlier, p.describeCopies(ctx, d.path))
		}
	}

	kept := lastcopy.Select(p.inventory, earlier)
	for _, f := range earlier {
		if kept[f.Path] == nil {
			p.file(f.Path).hsm.isLast = false
		} else {
			p.lastCopies = append(p.lastCopies, f)
		}
	}
}

func (p *pruning) holdsLastCopy(path string) bool {
	file := p.files[path]
	return file != nil && file.hsm != nil && file.hsm.isLast
}

func (p *pruning) describeCopies(ctx context.Context, path string) lastcopy.File {
	return lastcopy.File{Path: path, Sound: p.header(ctx, path).sound, Copies: p.file(path).hsm.copies}
}

// mayHaveLastCopy reports whether an outdated file must stay for the sake of an existing key.
func (p *pruning) mayHaveLastCopy(ctx context.Context, path string) bool {
	if len(p.inventory.Keys) == 0 {
		return false
	}
	if !p.readCopies(ctx, path) {
		return true
	}

	file := p.describeCopies(ctx, path)
	if lastcopy.Select(p.inventory, []lastcopy.File{file})[path] == nil {
		return false // the newest backup has everything
	}

	rivals := append(slices.Clone(p.lastCopies), file)
	slices.SortFunc(rivals, func(a, b lastcopy.File) int { return strings.Compare(b.Path, a.Path) })
	if lastcopy.Select(p.inventory, rivals)[path] == nil {
		return !p.confirmLastCopies(ctx)
	}

	p.file(path).hsm.isLast = true
	p.lastCopies = rivals
	return true
}

// confirmLastCopies reports whether the files in p.lastCopies are as they were when they were read.
// If one is not, the next pruning reads it again.
func (p *pruning) confirmLastCopies(ctx context.Context) bool {
	for _, f := range p.lastCopies {
		found, err := p.store.stat(ctx, f.Path)
		if err != nil || !p.holdsLastCopy(f.Path) || found != p.file(f.Path).hsm.stamp {
			delete(p.files, f.Path)
			return false
		}
	}
	return true
}

// readCopies sets cachedFile.hsm, or returns false if that must wait for a later pruning.
func (s *cachedStore) readCopies(ctx context.Context, path string) bool {
	file := s.file(path)
	if file.hsm != nil {
		return true
	}
	if s.examined == maxExamined || !s.mayRead(file) {
		return false
	}
	s.examined++

	var copies lastcopy.Copies
	found, err := s.store.stat(ctx, path)
	if err == nil {
		copies, err = s.store.hsmCopies(ctx, path)
	}
	if err != nil && !errors.Is(err, backupfile.ErrDamaged) {
		s.noteFailure(file)
		return false
	}

	file.hsm = &cachedCopies{stamp: found, copies: copies}
	return true
}
