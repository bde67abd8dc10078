package devrun

import "syscall"

// stopWithParent stops the command if keyward is killed. SIGTERM lets make stop its own children.
func stopWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
}
