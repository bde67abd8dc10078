package runas

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"keyward/internal/base/durable"
)

// Root is the superuser. Root.Run also works inside another account's Run.
var Root = Account{Name: "root"}

// CreateFile durably creates a file that the account owns. The file appears complete or not at all,
// and never replaces an existing one.
func (a Account) CreateFile(path string, mode fs.FileMode, content io.Reader) error {
	return a.writeFile(path, mode, content, os.Link)
}

// ReplaceFile is like CreateFile, but replaces an existing file.
func (a Account) ReplaceFile(path string, mode fs.FileMode, content io.Reader) error {
	return a.writeFile(path, mode, content, os.Rename)
}

func (a Account) writeFile(path string, mode fs.FileMode, content io.Reader, place func(from, to string) error) error {
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}

	_, err = io.Copy(file, content)
	err = errors.Join(err, file.Chown(a.UID, a.GID), file.Chmod(mode), file.Sync(), file.Close())
	if err == nil {
		err = place(file.Name(), path)
	}

	if err := errors.Join(err, os.RemoveAll(file.Name())); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return durable.SyncDir(filepath.Dir(path))
}

// Controls reports whether the account owns a directory or symbolic link in an absolute path, and
// could therefore redirect it.
func (a Account) Controls(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() && Owner(info).UID == a.UID {
			return true
		}
	}
	return false
}

// Share makes a temporary copy of a file or pipe that the account can read. The caller must call
// remove. Small files may be secrets, so their copies stay in memory.
func (a Account) Share(path string) (shared string, remove func() error, err error) {
	const maxInMemory = 64 << 10

	source, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = source.Close() }() // only read

	info, err := source.Stat()
	if err != nil {
		return "", nil, err
	}
	parent := "/run"
	if info.Size() > maxInMemory {
		parent = "/var/tmp"
	}

	dir, err := os.MkdirTemp(parent, "keyward-shared-")
	if err != nil {
		return "", nil, err
	}
	remove = func() error { return os.RemoveAll(dir) }
	shared = filepath.Join(dir, filepath.Base(path))

	if err := errors.Join(os.Chmod(dir, 0o711), a.CreateFile(shared, 0o400, source)); err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return shared, remove, nil
}
