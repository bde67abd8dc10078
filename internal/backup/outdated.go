package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/backup/lastcopy"
	"keyward/internal/base/backupfile"
	"keyward/internal/base/durable"
	"keyward/internal/storage/bucket"
)

// removeOutdated runs after a complete full backup. It applies --keep to a series. A file that is
// overwritten each time has no series, and supersedes only its own failed attempts.
func (w *writer) removeOutdated(ctx context.Context, dir, series string) error {
	if series == "" {
		failed, _ := w.own.before(ctx, dir, w.record, func(name string) bool { return name == w.record.Name })
		if err := w.remove(ctx, surplus(failed, 1)); err != nil {
			w.Warnings = append(w.Warnings, notPruned(err))
		}
		return nil
	}
	if w.Keep == 0 {
		return nil
	}

	files, err := w.own.before(ctx, dir, w.record, func(name string) bool { return inSeries(name, series) })
	if err == nil {
		err = w.remove(ctx, surplus(files, w.Keep))
	}
	if err != nil && bucket.IsURL(dir) {
		w.Warnings = append(w.Warnings, notPruned(err))
		return nil
	}
	return err
}

// remove takes files that are sorted newest first, and removes those without a last copy.
func (w *writer) remove(ctx context.Context, files []ownFile) (err error) {
	reasons := w.findLastCopies(ctx, files)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	for _, f := range files {
		if reason := reasons[f.path]; reason != nil {
			w.Warnings = append(w.Warnings, fmt.Errorf("%s is kept, because %w", f.path, reason))
			continue
		}

		failed := w.Storage.remove(ctx, f.path)
		if failed != nil && bucket.IsURL(f.path) { // the others would fail in the same way
			return failed
		}
		if err = errors.Join(err, failed); failed == nil {
			w.removed = append(w.removed, f.id)
		}
	}
	return err
}

// findLastCopies returns why files must stay, by path. They are sorted newest first.
func (w *writer) findLastCopies(ctx context.Context, files []ownFile) map[string]error {
	if len(w.inventory.Keys) == 0 || len(files) == 0 {
		return nil
	}
	w.Progress("comparing the older backups", 0)

	var older []lastcopy.File
	reasons := make(map[string]error)
	unread := make(map[string]error)
	for _, f := range files {
		copies, err := unlockedStorage{w.Storage, w.root}.hsmCopies(ctx, f.path)
		if err != nil && !errors.Is(err, backupfile.ErrDamaged) { // the next backup tries again
			reasons[f.path] = fmt.Errorf("it could not be searched for the last copies of keys: %w", err)
			continue
		}

		unread[f.path] = err
		older = append(older, lastcopy.File{Path: f.path, Sound: f.complete, Copies: copies})
	}

	for path, keys := range lastcopy.Select(w.inventory, older) {
		names := keys[0].Name()
		if len(keys) > 1 {
			names += fmt.Sprintf(" and %d more", len(keys)-1)
		}

		reasons[path] = fmt.Errorf("it has key material that the new backup does not restore: %s", names)
		if err := unread[path]; err != nil {
			reasons[path] = fmt.Errorf("it may have the key material of %s, and cannot be read: %w", names, err)
		}
	}
	return reasons
}

// makeWay prepares for overwriting a file, and returns whether its content will be gone. A file with
// a last copy gets another name, under which no backup removes it.
func (w *writer) makeWay(ctx context.Context, old ownFile) (gone bool, err error) {
	reason := w.findLastCopies(ctx, []ownFile{old})[old.path]
	if reason == nil {
		return true, ctx.Err()
	}

	dir := parent(old.path)
	prefix := strings.TrimSuffix(filepath.Base(old.path), fileSuffix) + "-before-"
	name, err := w.Storage.freeName(ctx, dir, prefix, w.began)
	if err == nil {
		err = w.Storage.preserve(ctx, old.path, Join(dir, name))
	}
	if err != nil {
		return false, fmt.Errorf("%s is not overwritten, because %w; saving it failed: %w", old.path, reason, err)
	}

	w.Warnings = append(w.Warnings, fmt.Errorf("the previous backup is kept as %s, because %w", Join(dir, name), reason))
	return false, nil
}

// preserve gives a file a second path in its directory. It may lose the first one.
func (s *Storage) preserve(ctx context.Context, from, to string) (err error) {
	if !bucket.IsURL(from) {
		if os.Link(from, to) != nil { // some file systems have no hard links
			err = os.Rename(from, to)
		}
		return errors.Join(err, durable.SyncDir(parent(to)))
	}

	b, err := s.Bucket(parent(to))
	if err != nil {
		return err
	}
	staging, err := newScratch()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, staging.remove()) }()

	object, err := s.open(ctx, from)
	if err != nil {
		return err
	}
	local := staging.dir().Path("previous")
	if err := errors.Join(writeStream(local, object), object.Close()); err != nil {
		return err
	}

	file, err := os.Open(local)
	if err != nil {
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = store(ctx, b, filepath.Base(to), io.NewSectionReader(file, 0, size), true)
	}
	return errors.Join(err, file.Close())
}
