//go:build long

package install

import (
	"bufio"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/wait"
)

// Time limits, for machines that are busy.
const (
	startTime = 3 * time.Minute
	stopTime  = time.Minute
)

// process is a running server or machine.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string // its output; has room for all of it, so that the process never waits for the test
	stop  func()      // ends it with SIGTERM; the test fails unless its status is 0
}

// start starts a process, and stops it when the test ends.
func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	reader, writer := io.Pipe()
	output := io.MultiWriter(writer, logs.Capture(t, filepath.Base(cmd.Path)))
	cmd.Stdout, cmd.Stderr = output, output
	p := &process{t: t, cmd: cmd, lines: make(chan string, 100_000)}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	status := make(chan error, 1)
	go func() {
		status <- cmd.Wait()
		_ = writer.Close() // never fails
	}()
	go func() {
		defer close(p.lines)
		for s := bufio.NewScanner(reader); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	p.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // an error means that it has ended, and the status tells why
		kill := time.AfterFunc(stopTime, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		log := p.rest()
		if err := <-status; err != nil {
			t.Errorf("ending %s: %v\n%s", cmd, err, log)
		}
	})
	t.Cleanup(p.stop)
	return p
}

// waitFor reads the output until each of the texts was in a line.
func (p *process) waitFor(texts ...string) {
	p.t.Helper()
	var log strings.Builder
	deadline := time.After(startTime)
	for {
		select {
		case line, open := <-p.lines:
			if !open {
				p.t.Fatalf("%s ended:\n%s", p.cmd, &log)
			}
			log.WriteString(line + "\n")
			texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(line, text) })
			if len(texts) == 0 {
				return
			}
		case <-deadline:
			wait.Timeout(p.t, "%s did not print %q:\n%s", p.cmd, texts, &log)
		}
	}
}

// pid returns the process ID.
func (p *process) pid() string { return strconv.Itoa(p.cmd.Process.Pid) }

// rest returns the output until the process ends.
func (p *process) rest() string {
	var log strings.Builder
	for line := range p.lines {
		log.WriteString(line + "\n")
	}
	return log.String()
}
