package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/servicedir"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
)

const (
	fileSuffix = ".kwb"
	timeLayout = "20060102T150405Z"
	nameLayout = timeLayout + fileSuffix // of the name of a file in a series, after the series

	replacedPrefix = "before-restore-"
)

// ReplacedName names the last backup of an installation that a restore replaces. Retention keeps
// that file, and ListDirectory skips it: a repeated restore must not undo itself.
func ReplacedName(at time.Time) string { return replacedPrefix + at.UTC().Format(nameLayout) }

// IsFileName reports whether a name has the suffix of a finished backup.
func IsFileName(name string) bool {
	return strings.HasSuffix(name, fileSuffix) || strings.HasSuffix(name, failedSuffix)
}

// checkTarget returns an error if the directory of Request.To is no place for the file.
func (w *writer) checkTarget() error {
	dir := w.To
	if !isDir(w.To) {
		if w.Keep > 0 {
			return fmt.Errorf("--keep requires --to to be an existing directory, and %s is not", w.To)
		}
		dir = filepath.Dir(w.To)
	}
	in, err := w.origin.contains(dir)
	switch {
	case err != nil:
		return fmt.Errorf("finding the backup directory: %w", err)
	case in:
		return fmt.Errorf("%s is in the data directory, and the backup would be lost with it", dir)
	default:
		return nil
	}
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// writeFile writes the file under another name, which the next backup uses again. Then it renames the file, and sets w.Path.
func (w *writer) writeFile(ctx context.Context, seals *rootkey.Seals) (err error) {
	w.Progress("writing the backup", 0)
	dir, series := filepath.Dir(w.To), ""
	unfinished := filepath.Join(dir, "."+filepath.Base(w.To)+".unfinished")
	if isDir(w.To) {
		if series, err = w.series(ctx, seals.Key()); err != nil {
			return err
		}
		dir = w.To
		unfinished = filepath.Join(dir, "."+series+"unfinished")
	}
	file, err := openUnfinished(unfinished)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	// Until the lock was taken, other nodes could write files.
	w.own, err = readOwnFiles(ctx, w.Config, seals.Key())
	if err == nil {
		w.record.Name, err = w.chooseName(dir, series)
	}
	if err == nil {
		err = w.writeArchive(ctx, file, seals)
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("writing the backup: %w", err), os.Remove(unfinished))
	}
	path := filepath.Join(dir, w.record.Name)
	if w.Check && len(w.Gaps)+len(w.Faults) == 0 {
		if failed := w.verify(ctx, file); failed != nil { // the file may still have the only copy of some keys
			failed.Path = path + "." + w.began.Format(timeLayout) + failedSuffix
			if err := errors.Join(os.Rename(unfinished, failed.Path), durable.SyncDir(dir)); err != nil {
				return errors.Join(failed.Cause, err)
			}
			return failed
		}
	}
	replaced, absent := w.own.identify(path)
	if err := errors.Join(os.Rename(unfinished, path), durable.SyncDir(dir), durable.Adopt(dir)); err != nil { // while the file is locked
		return err
	}
	w.Path = path
	if absent == nil {
		w.removed = append(w.removed, replaced.id)
	}
	if w.Keep == 0 || !w.record.complete() {
		return nil
	}
	w.removed, err = w.own.removeOld(dir, series, w.record, w.Keep)
	return err
}

// chooseName returns the name of the file in dir. An incomplete file gets a name beside an existing Request.To.
func (w *writer) chooseName(dir, series string) (string, error) {
	if series != "" {
		return freeName(dir, series, w.began)
	}
	name := filepath.Base(w.To)
	there, err := installation.Exists(w.To)
	if err != nil {
		return "", err
	}
	if there && len(w.Faults) > 0 { // an earlier damaged file may have the last good copy of another key
		return freeName(dir, strings.TrimSuffix(name, fileSuffix)+"-damaged-", w.began)
	}
	if there && !w.Complete() {
		name = strings.TrimSuffix(name, fileSuffix) + "-incomplete" + fileSuffix
	}
	return name, w.own.requireReplaceable(filepath.Join(dir, name))
}

// openUnfinished opens and locks the file that becomes the backup. Timers of several nodes may start backups at the same time.
func openUnfinished(path string) (*os.File, error) {
	for {
		file, err := servicedir.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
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
		name := series + at.Format(nameLayout)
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
	return "keyward-" + seriesID(root, restore) + "-", err
}

// seriesID returns File.Series for a value of installation.RestoreSetting.
func seriesID(root rootkey.Key, restore []byte) string {
	name := root.Derive("backups " + string(restore))
	defer name.Wipe()
	return hex.EncodeToString(name.Expose()[:4])
}
