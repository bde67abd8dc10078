// Package tpmtest runs swtpm, an emulator of a TPM 2.0, for tests.
package tpmtest

import (
	"encoding/hex"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// TPM is an emulated TPM.
type TPM struct {
	Socket string
	Seal   string // its name for --seal

	t       testing.TB
	dir     string
	process *exec.Cmd // nil while it is off
}

// Start starts a new TPM, which runs until the test ends. It skips the test if swtpm is not installed.
func Start(t testing.TB) *TPM {
	t.Helper()
	if _, err := exec.LookPath("swtpm"); err != nil {
		t.Skip("swtpm is not installed; make long-tests installs it")
	}
	dir, err := os.MkdirTemp("", "tpm") // t.TempDir can be too long for a socket
	must.Do(t, err)
	socket := filepath.Join(dir, "socket")
	m := &TPM{Socket: socket, Seal: "tpm:" + socket, t: t, dir: dir}
	t.Cleanup(func() { must.Do(m.t, os.RemoveAll(dir)) })
	logs.File(t, "swtpm", filepath.Join(dir, "log"))
	t.Cleanup(m.Off)
	m.On()
	return m
}

// On starts a TPM that is off, and waits until it accepts connections.
func (m *TPM) On() {
	m.t.Helper()
	process := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+m.dir, "--server", "type=unixio,path="+m.Socket,
		"--ctrl", "type=unixio,path="+m.Socket+".ctrl", // for the TCG's software stack
		"--flags", "not-need-init,startup-clear", "--log", "level=2,file="+filepath.Join(m.dir, "log"))
	must.Do(m.t, process.Start())
	m.process = process
	wait.Success(m.t, time.Minute, "swtpm to start", func() error {
		conn, err := net.Dial("unix", m.Socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// Off cuts the power, and removes the socket.
func (m *TPM) Off() {
	m.t.Helper()
	if m.process == nil {
		return
	}
	must.Do(m.t, m.process.Process.Kill())
	_ = m.process.Wait() // reports the signal
	m.process = nil
	must.Do(m.t, os.RemoveAll(m.Socket))
	must.Do(m.t, os.RemoveAll(m.Socket+".ctrl"))
}

// Clear restarts the TPM without its secrets, like a new mainboard.
func (m *TPM) Clear() {
	m.t.Helper()
	m.Off()
	must.Do(m.t, os.Remove(filepath.Join(m.dir, stateFile)))
	m.On()
}

// Load restarts the TPM with the secrets that swtpm has stored in another directory.
func (m *TPM) Load(dir string) {
	m.t.Helper()
	m.Off()
	state, err := os.ReadFile(filepath.Join(dir, stateFile))
	must.Do(m.t, err)
	must.Do(m.t, os.WriteFile(filepath.Join(m.dir, stateFile), state, 0o600))
	m.On()
}

const stateFile = "tpm2-00.permall"

// Hang stops the TPM until resume is called.
func (m *TPM) Hang() (resume func()) {
	must.Do(m.t, m.process.Process.Signal(syscall.SIGSTOP))
	return func() { must.Do(m.t, m.process.Process.Signal(syscall.SIGCONT)) }
}

var hexLine = regexp.MustCompile(`(?m)^( +[0-9A-F]{2})+ *$`)

// Messages returns all commands and answers so far, from the emulator's log.
func (m *TPM) Messages() []byte {
	m.t.Helper()
	log, err := os.ReadFile(filepath.Join(m.dir, "log"))
	must.Do(m.t, err)
	messages, err := hex.DecodeString(strings.ReplaceAll(strings.Join(hexLine.FindAllString(string(log), -1), ""), " ", ""))
	must.Do(m.t, err)
	return messages
}
