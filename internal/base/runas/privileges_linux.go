package runas

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Exec is like Become, but keeps some privileges, which child processes inherit. It restarts the
// program with args, because capabilities(7) belong to a thread, and a build with cgo cannot change
// those of its other threads. The caller must exit after an error.
func (a Account) Exec(keep Privileges, args []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}

	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("keeping capabilities: %w", err)
	}
	if err := a.Become(); err != nil {
		return err
	}
	if err := makeAmbient(keep); err != nil {
		return fmt.Errorf("passing capabilities to user %s: %w", a.Name, err)
	}

	err = syscall.Exec(program, append([]string{os.Args[0]}, args...), os.Environ())
	return fmt.Errorf("restarting %s as user %s: %w", program, a.Name, err)
}

func makeAmbient(keep Privileges) error {
	current, err := threadCapabilities()
	if err != nil {
		return err
	}

	mask := current.mask(keep)
	err = capabilities{{Effective: mask, Permitted: mask, Inheritable: mask}}.apply()
	for bit := range uintptr(32) {
		if err == nil && mask&(1<<bit) != 0 {
			err = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, bit, 0, 0)
		}
	}
	return err
}

// RunIn lets root call f with the account's file permissions, even if a parent of dir is closed to
// the account. Unlike Run, it affects only the calling goroutine. Calls can be nested.
func (a Account) RunIn(dir string, f func() error) (err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	saved, err := threadCapabilities()
	if err != nil {
		return err
	}
	groups, err := unix.Getgroups()
	if err != nil {
		return err
	}

	// Unlike syscall.Setgroups, these calls change only this thread.
	if err := unix.Setgroups(a.Groups); err != nil {
		return fmt.Errorf("switching to user %s: %w", a.Name, err)
	}
	gid, _ := unix.SetfsgidRetGid(a.GID) // setfsuid(2) reports no errors
	uid, _ := unix.SetfsuidRetUid(a.UID)
	defer func() {
		failed := errors.Join(unix.Setfsuid(uid), unix.Setfsgid(gid), unix.Setgroups(groups), saved.apply())
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("switching back from user %s: %w", a.Name, failed))
		}
	}()
	if current, _ := unix.SetfsuidRetUid(a.UID); current != a.UID {
		return fmt.Errorf("switching to user %s: %w", a.Name, unix.EPERM)
	}

	if _, err := os.Lstat(dir); errors.Is(err, os.ErrPermission) {
		searching := saved
		searching[0].Effective = saved.mask(ReadAnyFile) | 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
		if err := searching.apply(); err != nil {
			return err
		}
	}
	return f()
}

// capabilities are the sets of one thread. The first element has capabilities 0 to 31.
type capabilities [2]unix.CapUserData

func threadCapabilities() (c capabilities, err error) {
	err = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &c[0])
	return c, os.NewSyscallError("capget", err)
}

func (c capabilities) apply() error {
	err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &c[0])
	return os.NewSyscallError("capset", err)
}

// mask returns the permitted capabilities that grant the privileges.
func (c capabilities) mask(p Privileges) (mask uint32) {
	const readSearch = 1 << unix.CAP_DAC_READ_SEARCH // root lacks it in most containers

	if p&BindLowPorts != 0 {
		mask |= 1 << unix.CAP_NET_BIND_SERVICE
	}
	if p&ReadAnyFile != 0 {
		mask |= readSearch
	}
	if p&UseAnyFile != 0 || p&ReadAnyFile != 0 && c[0].Permitted&readSearch == 0 {
		mask |= 1 << unix.CAP_DAC_OVERRIDE
	}
	return mask & c[0].Permitted
}
