package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
)

// ErrNotReplaced is returned by Write if Request.To is a file that the installation did not write under this name.
var ErrNotReplaced = errors.New("already exists and will not be overwritten")

// ownFiles identifies the files that a backup may replace or remove. Any other file may have the last copy of a key. The root key alone does
// not identify them, because copies of the installation and older states of its database have the same one.
type ownFiles struct {
	root *rootkey.Ring
	ids  []string // oldest first
}

func readOwnFiles(ctx context.Context, c installation.Config, root *rootkey.Ring) (ownFiles, error) {
	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Read})
	if err != nil {
		return ownFiles{}, err
	}
	ids, err := i.BackupFiles(ctx)
	return ownFiles{root, ids}, errors.Join(err, i.Close())
}

// ownFile is a file of the installation.
type ownFile struct {
	path, id string
	position int // in ownFiles.ids; -1 for a file of an earlier release
	complete bool
}

// identify returns an error with the reason if a file is not the installation's.
func (o ownFiles) identify(path string) (ownFile, error) {
	r, err := readRecord(path, o.root)
	f := ownFile{path, r.ID, slices.Index(o.ids, r.ID), r.complete()}
	switch {
	case errors.Is(err, backupfile.ErrDamaged):
		err = errors.New("it is a backup of another installation, or is corrupted")
	case err != nil:
	case r.ID != "" && f.position < 0:
		err = errors.New("it is a backup of a copy of this installation, or of a later state of its database")
	case r.Name != "" && r.Name != filepath.Base(path):
		err = fmt.Errorf("it was renamed from %q", r.Name)
	}
	return f, err
}

// newest returns the path of the installation's newest matching file in a place, or "".
func (o ownFiles) newest(place string, matches func(ownFile) bool) string {
	paths := make(map[string]bool)
	_ = addFiles(paths, place) // a file that cannot be read is no candidate

	var last ownFile
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(paths))) {
		f, err := o.identify(path)
		if err != nil || !matches(f) || last.path != "" && f.position <= last.position {
			continue
		}
		if last = f; last.position == len(o.ids)-1 {
			break
		}
	}
	return last.path
}

// requireReplaceable returns ErrNotReplaced if path exists and is not one of the installation's files.
func (o ownFiles) requireReplaceable(path string) error {
	if there, err := installation.Exists(path); !there || err != nil {
		return err
	}
	if _, err := o.identify(path); err != nil {
		return fmt.Errorf("%s %w: %w", path, ErrNotReplaced, err)
	}
	return nil
}

// removeOld removes the installation's files of a series that are older than its newest keep complete ones, counted from the file made.
// The list orders the files, because the times in their names may be wrong. It returns the IDs of the removed files.
func (o ownFiles) removeOld(dir, series string, made record, keep int) (removed []string, err error) {
	if i := slices.Index(o.ids, made.ID); i >= 0 {
		o.ids = o.ids[:i] // another node's backup may have begun later and ended earlier
	}
	entries, err := os.ReadDir(dir) // sorted by name, which is the order of the files of earlier releases
	if err != nil {
		return nil, err
	}
	var files []ownFile
	for _, e := range entries {
		if e.Name() == made.Name || !e.Type().IsRegular() || !inSeries(e.Name(), series) {
			continue
		}
		if f, err := o.identify(filepath.Join(dir, e.Name())); err == nil {
			files = append(files, f)
		}
	}
	slices.SortStableFunc(files, func(a, b ownFile) int { return cmp.Compare(a.position, b.position) })
	kept := 1
	for _, f := range slices.Backward(files) {
		if kept == keep {
			failed := os.Remove(f.path)
			if err = errors.Join(err, failed); failed == nil {
				removed = append(removed, f.id)
			}
		} else if f.complete {
			kept++
		}
	}
	return removed, err
}

// inSeries reports whether freeName can return this name.
func inSeries(name, series string) bool {
	rest, ok := strings.CutPrefix(name, series)
	_, err := time.Parse(nameLayout, rest)
	return ok && err == nil
}
