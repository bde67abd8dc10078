//go:build !linux

package runas

import "syscall"

// setUserTemporarily changes only the effective ID, because macOS has no setresuid(2).
func setUserTemporarily(uid int) error { return syscall.Seteuid(uid) }
