package runas

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Privileges are the parts of root's power that a process keeps as another user.
type Privileges uint

// The privileges that a server may need.
const (
	BindLowPorts Privileges = 1 << iota
	ReadAnyFile
	UseAnyFile // read, write and execute
)

// ErrForeignLink is returned by CheckLinks.
var ErrForeignLink = errors.New("root does not follow a user's symbolic link out of that user's files")

// NeedsToRead returns the privileges that the account lacks to read a file, if it exists.
func (a Account) NeedsToRead(path string) Privileges {
	if _, err := os.Stat(path); err != nil {
		return 0
	}
	if path, err := filepath.Abs(path); err == nil && a.CanRead(path) {
		return 0
	}
	return ReadAnyFile
}

// NeedsToWrite returns the privileges that the account lacks to change or create a file or directory.
func (a Account) NeedsToWrite(path string) Privileges {
	path, err := filepath.Abs(path)
	if err != nil || a.CanWrite(path) {
		return 0
	}

	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return a.NeedsToWrite(filepath.Dir(path))
	case err == nil && a.owns(info):
		return ReadAnyFile // only a parent directory is closed
	default:
		return UseAnyFile
	}
}

// CheckLinks verifies that the account's symbolic links at or below path lead to its own files.
func (a Account) CheckLinks(path string) error {
	return a.checkLinks(filepath.Clean(path), map[string]bool{})
}

func (a Account) checkLinks(top string, visited map[string]bool) error {
	if visited[top] {
		return nil
	}
	visited[top] = true

	return filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return nil // privileges do not help here, as on an NFS mount
		}
		if err != nil || entry.Type() != fs.ModeSymlink {
			return err
		}

		target, _ := filepath.EvalSymlinks(path) // Stat fails if the link is dangling
		if info, err := os.Stat(target); err == nil && a.owns(info) {
			return a.checkLinks(target, visited)
		}

		link, err := entry.Info()
		if err == nil && a.owns(link) {
			err = fmt.Errorf("%s: %w", path, ErrForeignLink)
		}
		return err
	})
}

func (a Account) owns(file fs.FileInfo) bool {
	uid, _ := IDs(file)
	return uid == a.UID
}
