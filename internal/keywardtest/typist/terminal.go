package typist

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// patience limits the time until a command ends or shows what the page says.
const patience = 3 * time.Minute

// terminal is a terminal with an interactive shell.
type terminal struct {
	t       testing.TB
	device  *os.File
	shell   *exec.Cmd
	output  chan string // closed when the shell has ended
	screen  *screen
	typed   map[int]bool // rows with shell commands that were typed
	began   int          // the row at which the current step began
	running bool         // a program that does not end by itself
}

// openTerminal starts an interactive shell with its default settings, and waits for its prompt.
func openTerminal(t testing.TB, dir string, env, shell []string) *terminal {
	t.Helper()
	m := &terminal{
		t: t, shell: exec.Command(shell[0], shell[1:]...), output: make(chan string), screen: newScreen(), typed: map[int]bool{},
	}
	m.shell.Dir = dir
	m.shell.Env = append(env, "TERM=xterm", "HISTFILE="+os.DevNull)
	// The terminal is so wide that line editors do not wrap long commands.
	device, err := pty.StartWithSize(m.shell, &pty.Winsize{Rows: 24, Cols: 1000})
	must.Do(t, err)
	m.device = device
	go m.read()
	m.await("the shell's prompt", func() bool { return m.screen.prompts > 0 })
	return m
}

func (m *terminal) read() {
	defer close(m.output)
	buffer := make([]byte, 4096)
	for {
		n, err := m.device.Read(buffer)
		if err != nil { // the shell has ended
			return
		}
		m.output <- string(buffer[:n])
	}
}

// await processes output until reached returns true.
func (m *terminal) await(what string, reached func() bool) {
	m.t.Helper()
	deadline := time.After(patience)
	for !reached() {
		select {
		case text, ok := <-m.output:
			if !ok {
				m.t.Fatalf("the shell ended; expected %s:\n%s", what, m.history())
			}
			m.screen.write(text)
		case <-deadline:
			wait.Timeout(m.t, "waited %v for %s:\n%s", patience, what, m.history())
		}
	}
}

// history returns the last lines of the terminal.
func (m *terminal) history() string {
	return strings.Join(m.screen.lines[max(0, len(m.screen.lines)-60):], "\n")
}

func (m *terminal) send(keys string) {
	m.t.Helper()
	_, err := m.device.WriteString(keys)
	must.Do(m.t, err)
}

const (
	enter    = "\r"
	controlC = "\x03"
)

// inOperatorShell reports whether the operator's shell reads a command.
func (m *terminal) inOperatorShell() bool { return operatorPrompt.MatchString(m.screen.current()) }

// enter types a line. The result reports whether the next line is being read, by a shell or as a password.
func (m *terminal) enter(line string) (reading func() bool) {
	m.t.Helper()
	row, prompts := m.screen.row(), m.screen.prompts
	m.send(line + enter)
	return func() bool {
		current := m.screen.current()
		asks := m.inOperatorShell() || passwordPrompt.MatchString(current) || userPrompt.MatchString(current) || confirmation.MatchString(current)
		asksAgain := m.screen.row() > row && asks
		return m.screen.prompts > prompts || asksAgain
	}
}

// interrupt presses Ctrl-C and waits until the shell reads a command again.
func (m *terminal) interrupt() {
	m.t.Helper()
	prompts := m.screen.prompts
	m.send(controlC)
	m.await("the shell's prompt after Ctrl-C", func() bool { return m.screen.prompts > prompts })
	m.running = false
	m.began = m.screen.row()
}

// printed returns the complete lines since the step began, without the commands that were typed into the shell.
func (m *terminal) printed() string {
	var text strings.Builder
	for row := m.began; row < m.screen.row(); row++ {
		if !m.typed[row] {
			text.WriteString(strings.TrimRight(m.screen.lines[row], " ") + "\n")
		}
	}
	return clusterPrompt.ReplaceAllString(text.String(), "aws-cloudhsm > ")
}

// close ends the running program and the shell.
func (m *terminal) close() {
	if m.running {
		m.interrupt()
	}
	// This also hangs up the terminal, which ends the operator's shell. Background jobs in the shell's group would ignore that under nohup.
	if err := syscall.Kill(-m.shell.Process.Pid, syscall.SIGKILL); err != nil {
		m.t.Error(err)
	}
	for range m.output { // until all programs have closed the terminal
	}
	_ = m.shell.Wait() // the exit status is that of a signal
	if err := m.device.Close(); err != nil {
		m.t.Error(err)
	}
}
