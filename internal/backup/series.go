package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/servicedir"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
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

// Latest returns the file with the latest date in its name, or "".
func Latest(paths []string) (latest string) {
	var newest time.Time
	for _, path := range paths {
		made, err := time.Parse(nameLayout, path[max(0, len(path)-len(nameLayout)):])
		if err == nil && made.After(newest) {
			newest = made
			latest = path
		}
	}
	return latest
}

// IsFileName reports whether a name has the suffix of a finished backup.
func IsFileName(name string) bool {
	return strings.HasSuffix(name, fileSuffix) || strings.HasSuffix(name, failedSuffix)
}

func isUnfinished(path string) bool {
	return strings.HasPrefix(filepath.Base(path), ".") && strings.HasSuffix(path, "unfinished")
}

var errBusy = errors.New("another backup is being written")

// directory returns the directory of the new file.
func (w *writer) directory() string {
	switch {
	case w.continuous():
		return Join(w.To, ContinuousDir)
	case IsDirectory(w.To):
		return w.To
	default:
		return parent(w.To)
	}
}

// checkTarget returns an error if the directory of Request.To is no place for the file.
func (w *writer) checkTarget(ctx context.Context) error {
	dir := w.To
	if !IsDirectory(w.To) {
		if w.continuous() {
			return fmt.Errorf("--continuous requires --to to be an existing directory, and %s is not", w.To)
		}
		if w.Keep > 0 {
			return fmt.Errorf("--keep requires --to to be an existing directory, and %s is not", w.To)
		}
		dir = parent(w.To)
	}
	if bucket.IsURL(dir) {
		b, err := w.Storage.Bucket(dir)
		if err != nil {
			return err
		}
		return checkBucket(ctx, b, w.Config)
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

// writeFile writes the file under another name, which the next backup uses again. Then it renames or uploads the file, and sets w.Path.
func (w *writer) writeFile(ctx context.Context, seals *rootkey.Seals) (err error) {
	w.Progress("writing the backup", 0)

	var series string
	unfinished := "." + filepath.Base(w.To) + ".unfinished"
	if w.continuous() || IsDirectory(w.To) {
		if series, err = w.series(ctx, seals.Key()); err != nil {
			return err
		}
		unfinished = "." + series + "unfinished"
	}

	dir := w.directory()
	file, release, err := w.createFile(dir, unfinished)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()

	// Until the lock was taken, other nodes could write files.
	err = w.readOwnFiles(ctx, seals.Key())
	if err == nil {
		w.record.Name, err = w.chooseName(ctx, dir, series)
	}
	if err == nil {
		err = w.writeArchive(ctx, file, seals)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		w.size, err = file.Seek(0, io.SeekEnd)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("writing the backup: %w", err), os.Remove(file.Name()))
	}

	path := Join(dir, w.record.Name)
	if !w.NoCheck && len(w.Gaps)+len(w.Faults) == 0 {
		if failed := w.verify(ctx, file); failed != nil { // the file may still have the only copy of some keys
			if w.continuous() && ctx.Err() != nil { // the job was stopped, and repeats it when it starts
				return errors.Join(ctx.Err(), os.Remove(file.Name()))
			}
			failed.Path = path + "." + w.began.Format(timeLayout) + failedSuffix
			if err := w.publish(ctx, file, failed.Path); err != nil {
				return errors.Join(failed.Cause, err)
			}
			return failed
		}
	}

	var gone bool
	replaced, absent := w.own.identify(ctx, path)
	if absent == nil {
		if gone, err = w.makeWay(ctx, replaced); err != nil {
			return errors.Join(err, os.Remove(file.Name()))
		}
	}
	if err := w.publish(ctx, file, path); err != nil {
		return err
	}
	w.Path = path
	if gone {
		w.removed = append(w.removed, replaced.id)
	}

	if w.continuous() || !w.record.complete() {
		return nil
	}
	return w.removeOutdated(ctx, dir, series)
}

// createFile opens the unfinished file. For a bucket, that is a temporary file.
func (w *writer) createFile(dir, name string) (_ *os.File, release func() error, err error) {
	if !bucket.IsURL(dir) {
		if w.continuous() {
			if err := servicedir.Change(dir, func() error { return durable.Mkdir(dir) }); err != nil {
				return nil, nil, err
			}
		}
		file, err := openUnfinished(filepath.Join(dir, name))
		return file, file.Close, err
	}

	staging, err := newScratch()
	if err != nil {
		return nil, nil, err
	}

	var file *os.File
	if err = requireFree(staging.dir(), w.work.FileSize(installation.SQLiteFile)+w.work.FileSize(eventsFile)); err == nil {
		file, err = openUnfinished(staging.dir().Path(name))
	}
	if err != nil {
		return nil, nil, errors.Join(err, staging.remove())
	}
	return file, func() error { return errors.Join(file.Close(), staging.remove()) }, nil
}

// publish gives the finished file its path, while it is still locked.
func (w *writer) publish(ctx context.Context, file *os.File, path string) error {
	if bucket.IsURL(path) {
		return w.upload(ctx, file, path)
	}
	return errors.Join(os.Rename(file.Name(), path), durable.SyncDir(parent(path)), durable.Adopt(parent(path)))
}

// chooseName returns the name of the file in dir. An incomplete file gets a name beside an existing Request.To.
func (w *writer) chooseName(ctx context.Context, dir, series string) (string, error) {
	if w.continuous() {
		return series + w.began.Format(timeLayout) + "-" + w.record.ID + fileSuffix, nil
	}
	if series != "" {
		return w.Storage.freeName(ctx, dir, series, w.began)
	}
	name := filepath.Base(w.To)
	there, err := w.Storage.Exists(ctx, w.To)
	if err != nil {
		return "", err
	}
	if there && len(w.Faults) > 0 { // an earlier damaged file may have the last good copy of another key
		return w.Storage.freeName(ctx, dir, strings.TrimSuffix(name, fileSuffix)+"-damaged-", w.began)
	}
	if there && !w.Complete() {
		name = strings.TrimSuffix(name, fileSuffix) + "-incomplete" + fileSuffix
	}
	return name, w.own.requireReplaceable(ctx, Join(dir, name))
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
			return nil, errors.Join(fmt.Errorf("%w to %s", errBusy, filepath.Dir(path)), file.Close())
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
func (s *Storage) freeName(ctx context.Context, dir, series string, at time.Time) (string, error) {
	for {
		name := series + at.Format(nameLayout)
		if there, err := s.Exists(ctx, Join(dir, name)); !there || err != nil {
			return name, err
		}
		at = at.Add(time.Second)
	}
}

// series returns the beginning of the names that only this installation's backups have. A restored installation gets another one, and so does
// not remove the backups of its original.
func (w *writer) series(ctx context.Context, root rootkey.Key) (string, error) {
	restore, err := sqlite.ReadSetting(ctx, w.copyPath(), installation.RestoreSetting) // empty if the installation was never restored
	return seriesPrefix(seriesID(root, restore)), err
}

func seriesPrefix(id string) string { return "keyward-" + id + "-" }

// seriesID returns File.Series for a value of installation.RestoreSetting.
func seriesID(root rootkey.Key, restore []byte) string {
	name := root.Derive("backups " + string(restore))
	defer name.Wipe()
	return hex.EncodeToString(name.Expose()[:4])
}
