// Package servicedir lets a command that stays root use files in a server's directories. Files that
// it writes belong to the server's user, and that user's symbolic links cannot reach root's files.
//
// For all other paths and users, the functions behave like those of package os.
package servicedir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/runas"
)

// packaged lists the directories of the package's systemd units.
var packaged = []string{
	"/var/lib/keyward", "/var/lib/keyward-events", "/var/lib/keyward-xks-proxy",
	"/var/log/keyward", "/var/backups/keyward",
}

// Owner returns the server's user, if this process is root and path is in that user's directory.
func Owner(path string) (runas.Account, bool) {
	l, ok := locate(path)
	return l.owner, ok
}

// Change calls f, which changes files at or below path, as the server's user. Anything there that
// belongs to root is first given to that user. Goroutines that f starts are not affected.
func Change(path string, f func() error) error {
	l, ok := locate(path)
	if !ok {
		return f()
	}

	reclaimErr := l.reclaim() // it matters only if f fails
	err := l.owner.RunIn(l.dir, f)
	if errors.Is(err, fs.ErrPermission) {
		return errors.Join(l.explain(err), reclaimErr)
	}
	return err
}

// OpenFile is os.OpenFile, for a file that is created or written.
func OpenFile(path string, flag int, mode fs.FileMode) (file *os.File, err error) {
	err = Change(path, func() error {
		file, err = os.OpenFile(path, flag, mode)
		return err
	})
	return file, err
}

// WriteFile is os.WriteFile.
func WriteFile(path string, data []byte, mode fs.FileMode) error {
	return Change(path, func() error { return os.WriteFile(path, data, mode) })
}

// Open is os.Open. It leaves the server's directory only with the permissions of the server's user.
func Open(path string) (file *os.File, err error) {
	l, ok := locate(path)
	if !ok {
		return os.Open(path)
	}

	file, err = os.OpenInRoot(l.dir, l.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOENT}
	}
	if err != nil {
		err = l.owner.RunIn("/", func() error {
			file, err = os.Open(path)
			return err
		})
	}
	if err != nil {
		return nil, l.explain(err)
	}
	return file, nil
}

// ReadFile is os.ReadFile, with the restriction of Open.
func ReadFile(path string) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // only read

	return io.ReadAll(file)
}

// location is a path in a server's directory.
type location struct {
	dir   string
	name  string // relative to dir
	owner runas.Account
}

// locate searches from the top, because the server's user controls everything below its directory.
func locate(path string) (location, bool) {
	absolute, err := filepath.Abs(path)
	if err != nil || path == "" || os.Geteuid() != 0 {
		return location{}, false
	}

	dir := "/"
	parts := strings.Split(absolute, "/")
	for n, part := range parts {
		dir = filepath.Join(dir, part)
		info, err := os.Stat(dir)
		if err != nil {
			break
		}
		uid, gid := runas.IDs(info)
		if uid == 0 || !isPackaged(dir) && !isInstallationOf(uid, dir) {
			continue
		}

		l := location{dir, filepath.Clean(filepath.Join(parts[n+1:]...)), runas.Owner(info)}
		if gid != 0 {
			l.owner.GID = gid // log shippers read /var/log/keyward through its group
		}
		return l, !l.inRootInstallation()
	}
	return location{}, false
}

func isPackaged(dir string) bool {
	return slices.Contains(packaged, dir) && ownerOf("/usr/lib/systemd/system/keyward.service") == 0
}

// isInstallationOf reports whether dir is a data directory that the user last ran. The directory's
// owner is not enough: containers run as root on their users' directories.
func isInstallationOf(uid int, dir string) bool {
	env := ownerOf(filepath.Join(dir, "env"))
	return ownerOf(filepath.Join(dir, "root.key")) == uid && (env == uid || env < 0)
}

// inRootInstallation reports whether root runs an installation of its own in a subdirectory.
func (l location) inRootInstallation() bool {
	dir := l.dir
	for part := range strings.SplitSeq(l.name, "/") {
		dir = filepath.Join(dir, part)
		if ownerOf(dir) != 0 {
			break
		}
		if isInstallationOf(0, dir) {
			return true
		}
	}
	return false
}

// ownerOf returns the UID of a file or link, or -1.
func ownerOf(path string) int {
	info, err := os.Lstat(path)
	if err != nil {
		return -1
	}
	uid, _ := runas.IDs(info)
	return uid
}

func (l location) explain(err error) error {
	return fmt.Errorf("%w (root acts as user %s in %s; check it for symbolic links and other users' files)",
		err, l.owner.Name, l.dir)
}
