//go:build !linux

package devrun

import "syscall"

// stopWithParent does nothing, because macOS has no parent-death signal.
func stopWithParent() *syscall.SysProcAttr { return nil }
