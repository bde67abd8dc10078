package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
)

// fileSuffix ends the names of backups in a directory.
const fileSuffix = ".kwb"

// checkTarget returns an error if the file must not be written to Request.To.
func (w *writer) checkTarget() error {
	dir := w.To
	info, err := os.Stat(w.To)
	switch {
	case errors.Is(err, os.ErrNotExist):
		dir = filepath.Dir(w.To)
	case err != nil:
		return err
	case !info.IsDir():
		dir = filepath.Dir(w.To)
		if err := isBackup(w.To); err != nil {
			return fmt.Errorf("%s exists and is not replaced: %w", w.To, err)
		}
	}
	if w.Keep > 0 && dir != w.To {
		return fmt.Errorf("--keep needs --to with an existing folder, and %s is none", w.To)
	}
	in, err := w.origin.contains(dir)
	switch {
	case err != nil:
		return fmt.Errorf("finding the folder for the backup: %w", err)
	case in:
		return fmt.Errorf("%s is in the data folder, and the backup would be lost with it", dir)
	default:
		return nil
	}
}

func isBackup(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(backupfile.Is(f), f.Close())
}

// writeFile writes the file under another name, which the next backup uses again, and renames it when it is complete.
func (w *writer) writeFile(ctx context.Context, seals *rootkey.Seals) (path string, err error) {
	w.Progress("writing the backup", 0)
	dir, name, series := filepath.Dir(w.To), filepath.Base(w.To), ""
	unfinished := filepath.Join(dir, "."+name+".unfinished")
	if info, err := os.Stat(w.To); err == nil && info.IsDir() {
		if series, err = w.series(ctx, seals.Key()); err != nil {
			return "", err
		}
		dir = w.To
		unfinished = filepath.Join(dir, "."+series+"unfinished")
	}
	file, err := openUnfinished(unfinished)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	err = w.writeArchive(ctx, file, seals)
	if err == nil {
		err = file.Sync()
	}
	if err == nil && series != "" {
		name, err = freeName(dir, series, w.began)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("writing the backup: %w", err), os.Remove(unfinished))
	}
	path = filepath.Join(dir, name)
	if err := errors.Join(os.Rename(unfinished, path), durable.SyncDir(dir)); err != nil { // while the file is locked
		return "", err
	}
	return path, removeOld(dir, series, name, w.Keep)
}

// openUnfinished opens and locks the file that becomes the backup. Timers of several nodes may start backups at the same time.
func openUnfinished(path string) (*os.File, error) {
	for {
		file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		// Some network file systems have no locks.
		if err := filelock.TryLock(file); errors.Is(err, filelock.ErrLocked) {
			return nil, errors.Join(fmt.Errorf("another backup is being written to %s", filepath.Dir(path)), file.Close())
		}
		locked, err := file.Stat()
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		if there, err := os.Stat(path); err == nil && os.SameFile(there, locked) {
			return file, file.Truncate(0)
		}
		if err := file.Close(); err != nil { // it has become a backup since it was opened
			return nil, err
		}
	}
}

// freeName returns a name for a backup of this time, or of one of the next seconds if there are others.
func freeName(dir, series string, at time.Time) (string, error) {
	for {
		name := series + at.Format("20060102T150405Z") + fileSuffix
		if there, err := installation.Exists(filepath.Join(dir, name)); !there || err != nil {
			return name, err
		}
		at = at.Add(time.Second)
	}
}

// series returns the beginning of the names that only this installation's backups have. A restored installation gets another one, and so does
// not remove the backups of its original.
func (w *writer) series(ctx context.Context, root rootkey.Key) (string, error) {
	restore, err := sqlite.ReadSetting(ctx, w.copyPath(), installation.RestoreSetting) // empty if the installation was never restored
	name := root.Derive("backups " + string(restore))
	defer name.Wipe()
	return "keyward-" + hex.EncodeToString(name.Expose()[:4]) + "-", err
}

// removeOld removes the oldest files of a series, so that keep of them stay. 0 means all. The file made always stays, even if others have later
// names because the clock was wrong.
func removeOld(dir, series, made string, keep int) error {
	if keep == 0 {
		return nil
	}
	files, err := os.ReadDir(dir) // sorted by name, and so by time
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f fs.DirEntry) bool {
		return f.Name() == made || !strings.HasPrefix(f.Name(), series) || !strings.HasSuffix(f.Name(), fileSuffix)
	})
	for _, old := range files[:max(0, len(files)+1-keep)] {
		err = errors.Join(err, os.Remove(filepath.Join(dir, old.Name())))
	}
	return err
}
