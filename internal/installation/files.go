package installation

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/storage/postgres"
)

// Dir is the path of a data directory.
type Dir string

// Names in a data directory. It has either SQLiteFile or URLFile.
const (
	SQLiteFile    = "keyward.db"
	URLFile       = "database" // the URL of a PostgreSQL database
	RootKeyFile   = "root.key"
	SealKeyFile   = "seal.key" // the seal, unless another one is configured
	LockFile      = "lock"
	EnvFile       = "env"        // see Environment
	ServedFile    = "served.crt" // the endpoint's certificate from a file or by ACME, by which backups recognise the installation
	RestoringFile = "restoring"  // exists until a restore is complete; no installation starts beside it
	EventsDir     = "events"     // the journal
	TrailDir      = "trail"
)

var (
	// ErrInUse is returned if another process has locked the directory.
	ErrInUse = errors.New("another keyward is running on this data directory")
	// ErrNotOwner is returned if the data directory belongs to another user.
	ErrNotOwner = errors.New("only the owner of the data directory can do this")
)

// Path returns the path of a file or directory in d.
func (d Dir) Path(elem ...string) string {
	return filepath.Join(append([]string{string(d)}, elem...)...)
}

// Lock locks the directory until the file is closed or the process ends.
func (d Dir) Lock() (*os.File, error) {
	f, err := os.OpenFile(d.Path(LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("locking the data folder: %w", err)
	}
	if err := filelock.TryLock(f); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %s", ErrInUse, d), f.Close())
	}
	return f, nil
}

// DatabasePath returns the path of URLFile if that exists, and otherwise that of SQLiteFile.
func (d Dir) DatabasePath() string {
	if there, err := Exists(d.Path(URLFile)); there && err == nil {
		return d.Path(URLFile)
	}
	return d.Path(SQLiteFile)
}

// DatabaseURL returns the URL of the directory's PostgreSQL database, or "" for SQLite.
func (d Dir) DatabaseURL() (string, error) {
	url, err := servicedir.ReadFile(d.Path(URLFile)) // operators edit this file
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err == nil {
		url, err = usertext.Decode(url)
	}
	if err == nil {
		err = postgres.CheckURL(string(url))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", d.Path(URLFile), err)
	}
	return string(bytes.TrimSpace(url)), nil
}

// SetDatabaseURL writes URLFile.
func (d Dir) SetDatabaseURL(url string) error {
	return durable.WriteFile(d.Path(URLFile), []byte(url+"\n"))
}

// environment reads EnvFile. It returns the zero value if the file does not exist.
func (d Dir) environment() (Environment, error) {
	e, err := ReadEnvironment(d.Path(EnvFile))
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return e, err
}

// Space returns the size of the directory's file system and its free space, in bytes. It returns NaN on an error, so that no alert takes
// the disk for full.
func (d Dir) Space() (size, free float64) {
	var s unix.Statfs_t
	if err := unix.Statfs(string(d), &s); err != nil {
		return math.NaN(), math.NaN()
	}
	return float64(s.Blocks) * float64(s.Bsize), float64(s.Bavail) * float64(s.Bsize)
}

// FileSize returns the size of a file in d, or 0 if it is unknown.
func (d Dir) FileSize(name string) int64 {
	info, err := os.Stat(d.Path(name))
	if err != nil {
		return 0
	}
	return info.Size()
}

// RequireOwner returns ErrNotOwner unless this process runs as the owner of the file. Otherwise the owner could not open files that
// the process creates in the data directory.
func RequireOwner(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; int(owner) != os.Geteuid() {
		return fmt.Errorf("%w: it belongs to UID %d", ErrNotOwner, owner)
	}
	return nil
}

// Exists reports whether path exists.
func Exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
