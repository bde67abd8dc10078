package installation

import (
	"errors"
	"os"
	"regexp"
)

// BackupDir has a copy of the database while a backup is made. The backup locks it.
const BackupDir = "backup"

// MigratedDir is the directory inside a work directory where a backup migrates a second copy of the database.
const MigratedDir = "migrated"

// isCopy also matches SQLite's files beside a database, and temporary files.
var isCopy = regexp.MustCompile(`^\.?(keyward|events)\.db($|[-.])|^` + MigratedDir + `$`)

// RemoveCopies removes the copies of databases in a locked work directory. Other files are the user's,
// as with --data in a project that has a directory of the same name.
func (d Dir) RemoveCopies() error {
	files, err := os.ReadDir(string(d))
	for _, f := range files {
		if isCopy.MatchString(f.Name()) {
			err = errors.Join(err, os.RemoveAll(d.Path(f.Name())))
		}
	}
	return err
}

// RemoveAbandonedCopy removes the copy of the database that a killed backup has left in a data directory. It has keys that were deleted since.
func (d Dir) RemoveAbandonedCopy() error {
	work := Dir(d.Path(BackupDir))
	if there, err := Exists(work.Path(SQLiteFile)); err != nil || !there {
		return err // without the lock, which would fail a backup that starts now
	}
	lock, err := work.Lock()
	if errors.Is(err, ErrInUse) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(work.RemoveCopies(), lock.Close())
}
