package devrun

import (
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Signals receives the signals that are meant for the command.
type Signals chan os.Signal

// CatchSignals queues signals for Run, until the result is passed to signal.Stop.
func CatchSignals() Signals {
	signals := make(Signals, 16)
	signal.Notify(signals,
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, the command must ignore it too
		signal.Notify(signals, syscall.SIGHUP)
	}
	return signals
}

// Run is cmd.Run with signal forwarding. The command stays in this process group, so that pipelines
// and Ctrl-Z work as they do without keyward.
func Run(cmd *exec.Cmd, signals Signals) error {
	// Linux sends the parent-death signal when the thread that started the command exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	cmd.SysProcAttr = stopWithParent()
	if err := cmd.Start(); err != nil {
		return err
	}

	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()

	for {
		select {
		case err := <-exited:
			return err
		case s := <-signals:
			if !deliveredByTerminal(s, cmd.Process.Pid) {
				_ = cmd.Process.Signal(s) // the command may have just exited
			}
		}
	}
}

// deliveredByTerminal reports whether a signal probably came from the keyboard, so that the command
// already has it. Many programs skip their cleanup after a second Ctrl-C.
func deliveredByTerminal(s os.Signal, pid int) bool {
	group, err := unix.Getpgid(pid)
	if err != nil || s != syscall.SIGINT && s != syscall.SIGQUIT {
		return false
	}

	for _, fd := range []int{unix.Stdin, unix.Stdout, unix.Stderr} {
		if foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && foreground == group {
			return true
		}
	}
	return false
}

// PassOn returns a command's exit status as a shell reports it. If SIGINT killed the command, it
// kills this process too, because otherwise Ctrl-C would not stop the calling script.
func PassOn(exit *exec.ExitError) int {
	status := exit.Sys().(syscall.WaitStatus)
	if !status.Signaled() {
		return status.ExitStatus()
	}

	if status.Signal() == syscall.SIGINT && os.Getpid() != 1 { // init cannot kill itself
		signal.Reset(syscall.SIGINT)
		if syscall.Kill(os.Getpid(), syscall.SIGINT) == nil {
			time.Sleep(time.Second) // another thread may receive the signal
		}
	}
	return 128 + int(status.Signal())
}
