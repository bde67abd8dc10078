// Package filelock takes exclusive advisory locks on open files and directories, with flock(2).
//
// A lock belongs to the open file, so it also excludes other opens by the same process, and a child that inherits the file shares it.
// The kernel releases the lock when the last descriptor is closed, even after a crash.
package filelock

import (
	"os"
	"syscall"
)

// ErrLocked is the error of TryLock if the file is locked already. Other errors mean that locking failed: some network file systems
// have no locks.
var ErrLocked error = syscall.EWOULDBLOCK

// TryLock locks f without waiting.
func TryLock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

// Lock waits until it can lock f.
func Lock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }
