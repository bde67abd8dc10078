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
	root    *rootkey.Ring
	ids     []string // oldest first
	storage *Storage
}

func (w *writer) readOwnFiles(ctx context.Context, root *rootkey.Ring) error {
	return inspect(ctx, w.Config, func(i *installation.Installation) error {
		ids, err := i.BackupFiles(ctx)
		w.own = ownFiles{root: root, ids: ids, storage: w.Storage}
		return err
	})
}

// ownFile is a file of the installation.
type ownFile struct {
	path, id string
	position int // in ownFiles.ids; -1 for a file of an earlier release
	complete bool
}

// identify returns an error with the reason if a file is not the installation's.
func (o ownFiles) identify(ctx context.Context, path string) (ownFile, error) {
	r, err := o.storage.readRecord(ctx, path, o.root)
	name, failed := nameBeforeFailure(path)
	f := ownFile{path, r.ID, slices.Index(o.ids, r.ID), r.complete() && !failed}
	switch {
	case errors.Is(err, backupfile.ErrLaterRootKey):
	case errors.Is(err, backupfile.ErrDamaged):
		err = errors.New("it is a backup of another installation, or is corrupted")
	case err != nil:
	case r.ID != "" && f.position < 0:
		err = errors.New("it is a backup of a copy of this installation, or of a later state of its database")
	case r.Name != "" && r.Name != name:
		err = fmt.Errorf("it was renamed from %q", r.Name)
	}
	return f, err
}

// newest returns the path of the installation's newest matching file in a place, or "".
func (o ownFiles) newest(ctx context.Context, place string, matches func(ownFile) bool) string {
	paths := make(map[string]bool)
	_ = o.storage.addFiles(ctx, paths, place) // a file that cannot be read is no candidate

	var last ownFile
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(paths))) {
		f, err := o.identify(ctx, path)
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
func (o ownFiles) requireReplaceable(ctx context.Context, path string) error {
	if there, err := o.storage.Exists(ctx, path); !there || err != nil {
		return err
	}
	if _, failed := nameBeforeFailure(path); failed {
		return fmt.Errorf("%s %w", path, ErrNotReplaced)
	}
	if _, err := o.identify(ctx, path); err != nil {
		return fmt.Errorf("%s %w: %w", path, ErrNotReplaced, err)
	}
	return nil
}

// before returns the installation's files that were begun before the file made, including failed
// ones. matches gets their names without the mark of a failure.
func (o ownFiles) before(ctx context.Context, dir string, made record, matches func(name string) bool) ([]ownFile, error) {
	if i := slices.Index(o.ids, made.ID); i >= 0 {
		o.ids = o.ids[:i] // another node's backup may have begun later and ended earlier
	}
	paths, err := o.storage.List(ctx, dir) // sorted by name, which is the order of the files of earlier releases
	if err != nil {
		return nil, err
	}

	var files []ownFile
	for _, path := range paths {
		if name, _ := nameBeforeFailure(path); filepath.Base(path) == made.Name || !matches(name) || isLink(path) {
			continue
		}
		if f, err := o.identify(ctx, path); err == nil {
			files = append(files, f)
		}
	}
	return files, nil
}

// surplus returns the full backups that --keep removes, newest first. It takes the files before a new
// complete one, which counts as the first to keep. The list orders them, because the times in their
// names may be wrong.
func surplus(files []ownFile, keep int) (outdated []ownFile) {
	files = slices.Clone(files)
	slices.SortStableFunc(files, func(a, b ownFile) int { return cmp.Compare(a.position, b.position) })

	kept := 1
	for _, f := range slices.Backward(files) {
		if kept == keep {
			outdated = append(outdated, f)
		} else if f.complete {
			kept++
		}
	}
	return outdated
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

// inSeries reports whether freeName can return this name.
func inSeries(name, series string) bool {
	rest, ok := strings.CutPrefix(name, series)
	_, err := time.Parse(nameLayout, rest)
	return ok && err == nil
}
