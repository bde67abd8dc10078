package servicedir

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
)

// reclaim gives the server's user what root has left at, below and on the way to the location.
func (l location) reclaim() error {
	root, err := os.OpenRoot(l.dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // only read

	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		related := strings.HasPrefix(name+"/", l.name+"/") || strings.HasPrefix(l.name, name+"/")
		switch {
		case err != nil || name == ".":
			return err
		case related:
			return l.chown(root, name)
		case entry.IsDir():
			return fs.SkipDir
		default:
			return nil
		}
	})
}

// chown skips files with a second name, which may be outside the directory.
func (l location) chown(root *os.Root, name string) (err error) {
	named, err := root.Lstat(name)
	if err != nil {
		return err
	}
	stat := named.Sys().(*syscall.Stat_t)
	plain := named.IsDir() || named.Mode().IsRegular() && stat.Nlink == 1
	if stat.Uid != 0 || !plain {
		return nil
	}

	// The user may replace the file at any time, even with a FIFO.
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	opened, err := file.Stat()
	if err != nil || !os.SameFile(named, opened) {
		return err
	}
	return file.Chown(l.owner.UID, l.owner.GID)
}
