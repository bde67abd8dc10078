package runas

import "syscall"

// setUserTemporarily keeps root only as the saved ID, which execve(2) discards. The real ID changes
// too; otherwise the C library would treat child processes as setuid programs.
func setUserTemporarily(uid int) error { return syscall.Setresuid(uid, uid, 0) }
