// Package runas lets root act as a service account, so that files get the right owner and a
// compromised service cannot use symbolic links to reach root's files.
//
// User IDs belong to the whole process. Do not switch them while other goroutines open files.
package runas

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Account is an operating system user.
type Account struct {
	Name     string
	Home     string
	UID, GID int
	Groups   []int
}

// Lookup returns the named user, as a member of its own groups and of extraGroups.
func Lookup(name string, extraGroups ...string) (Account, error) {
	found, err := user.Lookup(name)
	if err != nil {
		return Account{}, err
	}

	groups, err := found.GroupIds()
	if err != nil {
		return Account{}, err
	}
	for _, extra := range extraGroups {
		if group, err := user.LookupGroup(extra); err == nil {
			extra = group.Gid
		}
		groups = append(groups, extra)
	}

	var ids []int
	for _, text := range append([]string{found.Uid, found.Gid}, groups...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return Account{}, fmt.Errorf("user %s: unknown group %q", name, text)
		}
		ids = append(ids, id)
	}
	return Account{Name: name, Home: found.HomeDir, UID: ids[0], GID: ids[1], Groups: ids[2:]}, nil
}

// Owner returns the owner of a file. The owner does not need an entry in the user database.
func Owner(file fs.FileInfo) Account {
	uid, gid := IDs(file)
	id := strconv.Itoa(uid)

	if found, err := user.LookupId(id); err == nil {
		if account, err := Lookup(found.Username); err == nil {
			return account
		}
	}
	return Account{Name: "#" + id, UID: uid, GID: gid}
}

// IDs returns the user and the group of a file.
func IDs(file fs.FileInfo) (uid, gid int) {
	stat := file.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}

// Run calls f as the account, and then switches back. Calls can be nested.
func (a Account) Run(f func() error) (err error) {
	if os.Geteuid() == a.UID {
		return f()
	}

	previous := Account{UID: os.Geteuid(), GID: os.Getegid()}
	previous.Groups, err = os.Getgroups()
	if err != nil {
		return err
	}

	if err := a.assume(); err != nil {
		return fmt.Errorf("switching to user %s: %w", a.Name, err)
	}
	defer func() {
		if failed := previous.assume(); failed != nil {
			err = errors.Join(err, fmt.Errorf("switching back from user %s: %w", a.Name, failed))
		}
	}()
	return f()
}

func (a Account) assume() error {
	if err := setUserTemporarily(0); err != nil {
		return err
	}
	if err := errors.Join(syscall.Setgroups(a.Groups), syscall.Setgid(a.GID)); err != nil {
		return err
	}
	return setUserTemporarily(a.UID)
}

// Become gives up root permanently.
func (a Account) Become() error {
	if err := errors.Join(syscall.Setgroups(a.Groups), syscall.Setgid(a.GID), syscall.Setuid(a.UID)); err != nil {
		return fmt.Errorf("switching to user %s: %w", a.Name, err)
	}
	return nil
}

// CanRead reports whether path exists and the account may read it.
func (a Account) CanRead(path string) bool {
	return a.Run(func() error { return unix.Access(path, unix.R_OK) }) == nil
}

// CanWrite reports whether path exists and the account may write to it.
func (a Account) CanWrite(path string) bool {
	return a.Run(func() error { return unix.Access(path, unix.W_OK) }) == nil
}
