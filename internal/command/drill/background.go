package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/terminal"
)

// A background process outlives the command that started it. It holds the lock of a file with its process ID, so that a later
// command can end it and never ends another process that got the same ID.

// Names of background processes.
const (
	forgottenShell = "shell"
	load           = "load"
)

// Dir returns the folder of drills in a data folder.
func Dir(data string) string { return filepath.Join(data, "drill") }

func (s Config) lockFile(name string) (*os.File, error) {
	if err := durable.Mkdir(Dir(s.Data)); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(Dir(s.Data), name+".pid"), os.O_RDWR|os.O_CREATE, 0o600)
}

// startBackground starts a command as the background process with this name. The process gets the files too.
func (s Config) startBackground(name string, command *exec.Cmd, files ...*os.File) error {
	lock, err := s.lockFile(name)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the process keeps the lock
	if err := filelock.TryLock(lock); err != nil {
		return fmt.Errorf("the %s process from an earlier drill is still running: %w", name, err)
	}
	if err := lock.Truncate(0); err != nil {
		return err
	}
	// The process writes its ID itself, before it becomes the command. Otherwise the ID would be lost if this process died now.
	command.Args = append([]string{"sh", "-c", `echo $$ >&3 && exec "$0" "$@"`, command.Path}, command.Args[1:]...)
	if command.Path, err = exec.LookPath("sh"); err != nil {
		return err
	}
	command.ExtraFiles = append([]*os.File{lock}, files...)
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it survives the terminal
	if err := command.Start(); err != nil {
		return fmt.Errorf("starting the %s process: %w", name, err)
	}
	go func() { _ = command.Wait() }() // reaps the process if it ends before this one
	return nil
}

// inBackground reports whether a background process is running, and its process ID.
func (s Config) inBackground(name string) (pid int, running bool, err error) {
	lock, err := s.lockFile(name)
	if err != nil {
		return 0, false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := filelock.TryLock(lock); !errors.Is(err, filelock.ErrLocked) {
		return 0, false, err
	}
	text, err := os.ReadFile(lock.Name())
	if err != nil {
		return 0, true, err
	}
	pid, _ = strconv.Atoi(string(bytes.TrimSpace(text))) // 0 until the process has written it
	return pid, true, nil
}

// endBackground kills a background process and waits for its end.
func (s Config) endBackground(name string) error {
	killed := false
	return await(context.Background(), "the "+name+" process to exit", stateTimeout, func() (bool, error) {
		pid, running, err := s.inBackground(name)
		if err != nil || !running || pid == 0 || killed {
			return !running, err
		}
		s.report("kill -9 %d # the %s", pid, terminal.Shell(name))
		killed = true
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return false, fmt.Errorf("stopping the %s process: %w", name, err)
		}
		return false, nil
	})
}
