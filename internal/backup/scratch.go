package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"keyward/internal/base/filelock"
	"keyward/internal/installation"
)

// ErrNoRoom is returned if a backup or its check could fill a disk, or if there is no place for temporary files.
var ErrNoRoom = errors.New("not enough disk space for temporary files")

// scratch is a directory that only this user can read, for one run of a command. The kernel releases its lock when the process ends, so the next
// run recognises and removes the directory of a process that was killed.
type scratch struct{ lock *os.File }

const scratchPrefix = "keyward-temporary-"

// scratchParent returns TMPDIR or, without that environment variable, /var/tmp: /tmp may be in memory.
func scratchParent() string { return cmp.Or(os.Getenv("TMPDIR"), "/var/tmp") }

// newScratch makes a directory in scratchParent.
func newScratch() (*scratch, error) {
	parent := scratchParent()
	if err := removeScratches(parent); err != nil {
		return nil, err
	}
	for {
		path, err := os.MkdirTemp(parent, scratchPrefix)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoRoom, err)
		}
		s, err := lockScratch(path)
		if s != nil || err != nil {
			return s, err
		}
		// Another run has removed the directory before it was locked.
	}
}

// lockScratch returns nil if another process has locked or removed the directory.
func lockScratch(path string) (*scratch, error) {
	dir, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	err = filelock.TryLock(dir)
	if err == nil {
		var there, locked os.FileInfo
		there, err = os.Lstat(path)
		if err == nil {
			locked, err = dir.Stat()
		}
		if err == nil && os.SameFile(there, locked) {
			return &scratch{dir}, nil
		}
	}
	if errors.Is(err, filelock.ErrLocked) || errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return nil, errors.Join(err, dir.Close())
}

func (s *scratch) dir() installation.Dir { return installation.Dir(s.lock.Name()) }

func (s *scratch) remove() error { return errors.Join(os.RemoveAll(s.lock.Name()), s.lock.Close()) }

// removeScratches removes the directories that killed processes of this user have left.
func removeScratches(parent string) error {
	all, err := os.ReadDir(parent)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	for _, e := range all {
		info, err := e.Info() // of the entry itself, if it is a link
		if err != nil || !strings.HasPrefix(e.Name(), scratchPrefix) || !info.IsDir() || info.Sys().(*syscall.Stat_t).Uid != uint32(os.Getuid()) {
			continue
		}
		s, err := lockScratch(filepath.Join(parent, e.Name()))
		if s != nil {
			err = s.remove()
		}
		if err != nil {
			return fmt.Errorf("cleaning up after an interrupted command: %w", err)
		}
	}
	return nil
}

// requireFree returns an error unless the disk with dir has room for two copies of a file, and for the writes of other programs.
func requireFree(dir installation.Dir, size int64) error {
	const mb = 1 << 20
	needed := float64(2*size + 64*mb)
	if _, free := dir.Space(); free < needed {
		return fmt.Errorf("%w: the disk with %s has %.0f MB of free space, and %.0f MB are needed temporarily", ErrNoRoom, dir, free/mb, needed/mb)
	}
	return nil
}
