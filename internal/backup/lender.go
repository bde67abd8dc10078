package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/services/cloudhsm"
)

// maxLent keeps a record below the 1 MiB that archive/tar allows for a header.
const maxLent = 20_000

// lender is the full backup whose old cluster backups the continuous ones omit. No existing key
// depends on it, because retention and lifecycle rules may remove it at any time.
type lender struct {
	last diagnosis.LastFile // as the installation has recorded it

	path    string
	stamp   stamp
	backups []string // record.ClusterBackups, or nil if the file is unusable
	inUse   bool     // the newest continuous backup has borrowed from it
}

// find returns the cluster backups that the newest full backup at a destination has now. After any
// error, there are none, so the continuous backup is merely larger.
func (l *lender) find(ctx context.Context, store fileStore, to string) []string {
	path, now, err := l.locate(ctx, store, to)
	if err != nil {
		return nil
	}
	if path == l.path && now == l.stamp {
		return l.backups
	}

	rec, err := store.record(ctx, path)
	if err == nil && len(rec.ClusterBackups) > 0 && !l.wasJustChecked(path, now) {
		err = store.authenticate(ctx, path)
	}
	if err != nil && !errors.Is(err, backupfile.ErrDamaged) {
		return nil // the cause may be temporary
	}

	l.path = path
	l.stamp = now
	l.backups = nil
	if err == nil && rec.complete() {
		l.backups = rec.ClusterBackups
	}
	return l.backups
}

// wasJustChecked reports whether a verified backup has read a file back. That counts only if the
// file has appeared since the job last looked.
func (l *lender) wasJustChecked(path string, now stamp) bool {
	isNew := l.path != "" && path != l.path
	return isNew && l.last.Checked && path == l.last.File.Path && now.size == l.last.File.Size
}

// locate relies on names only if the last full backup went elsewhere, or is gone.
func (l *lender) locate(ctx context.Context, store fileStore, to string) (string, stamp, error) {
	if path := l.last.File.Path; path != "" && parent(path) == to {
		if now, err := store.stat(ctx, path); err == nil {
			return path, now, nil
		}
	}

	paths, err := store.List(ctx, to)
	own, _ := parseName(l.last.File.Path)
	path := Latest(slices.DeleteFunc(paths, func(path string) bool {
		series, _ := parseName(path)
		return own != "" && series != own
	}))
	if err != nil || path == "" {
		return "", stamp{}, cmp.Or(err, ErrNoBackups)
	}

	now, err := store.stat(ctx, path)
	return path, now, err
}

// hasChanged reports whether the file may have lost the cluster backups that find has returned.
func (l *lender) hasChanged(ctx context.Context, storage *Storage) bool {
	now, err := storage.stat(ctx, l.path)
	return err != nil || now != l.stamp
}

// chooseBorrowed takes a copy without the contents of w.lendable. It adds those that existing keys
// need, and lists the others in record.Borrowed.
func (w *writer) chooseBorrowed(ctx context.Context, root *rootkey.Ring) error {
	if len(w.lendable) == 0 {
		return nil
	}

	load := func(ids []string) error { return w.database.addContents(ctx, w.copyPath(), ids, w.lendable) }

	return w.readCopy(ctx, root, func(i *installation.Installation) (err error) {
		w.record.Borrowed, err = cloudhsm.SpareBackups(ctx, i.DB.CloudHSM(), root, w.lendable, load)
		return err
	})
}

// readCopy opens the copy of the database for reading.
func (w *writer) readCopy(ctx context.Context, root *rootkey.Ring, read func(*installation.Installation) error) error {
	db, release, err := w.openCopy(ctx, root)
	if err != nil {
		return err
	}

	i := &installation.Installation{DB: db, Root: root}
	if err = i.ApplyRootKey(ctx); err == nil {
		err = read(i)
	}
	return errors.Join(err, release())
}

// listClusterBackups tells continuous backups what a full one can lend.
func (w *writer) listClusterBackups(ctx context.Context) {
	if w.continuous() {
		return
	}

	_ = w.readCopy(ctx, w.root, func(i *installation.Installation) error { // otherwise it lends nothing
		ids, err := cloudhsm.LendableBackups(ctx, i.DB.CloudHSM(), w.root)
		w.record.ClusterBackups = ids[:min(len(ids), maxLent)]
		return err
	})
}
