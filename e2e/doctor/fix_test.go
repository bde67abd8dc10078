//go:build long

package doctor

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"

	"keyward/internal/keywardtest"
)

func TestFix(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	t.Run("the cause is gone", func(t *testing.T) { reconnect(t, i) })
	t.Run("by the doctor", func(t *testing.T) { fix(t, i) })
	t.Run("before a lock-out", func(t *testing.T) { guess(t, i) })
}

// reconnect repairs a key store that is FAILED although the cause is gone: the user of KMS has logged out.
func reconnect(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	start(t, i, "user-logged-in")
	endProcesses(t, i)
	k, status := examine(t, i)
	if status != 1 || !slices.Equal(ids(k), []string{"reconnect"}) || !strings.Contains(k.Repair[0].Command, "disconnect-custom-key-store") {
		t.Errorf("status %d, %v, %v", status, ids(k), k.Repair)
	}
	paste(t, i, k.Repair)
	end(t, i, "check", "user-logged-in")
}

// fix lets the doctor do a repair. Another doctor watches until all is well.
func fix(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	start(t, i, "invalid-credentials")
	watched := watch(t, i)

	shown, err := converse(t, i, map[string]string{"Do it? [y/N] ": "n"}, "--fix")
	if err == nil || !strings.Contains(shown, "stopped: the remaining steps were not done") {
		t.Errorf("%v after a refusal:\n%s", err, shown)
	}
	if k, _ := examine(t, i); k.ConnectionState != "FAILED" {
		t.Errorf("after a refusal, the key store is %s", k.ConnectionState)
	}
	shown, err = converse(t, i, map[string]string{"Do it? [y/N] ": "y", "Password of admin: ": administrator(t, i)}, "--fix")
	if err != nil || !strings.Contains(shown, "✓ kmsuser") {
		t.Errorf("%v:\n%s", err, shown)
	}
	if strings.Contains(shown, administrator(t, i)) {
		t.Error("the terminal showed the administrator's password")
	}
	end(t, i, "check", "invalid-credentials")
	if err := watched(); err != nil {
		t.Error(err)
	}
}

// converse runs the doctor on a terminal and answers its questions. It returns what the terminal showed.
func converse(t *testing.T, i *keywardtest.Installation, answers map[string]string, args ...string) (string, error) {
	t.Helper()
	doctor := exec.CommandContext(t.Context(), i.Binary, append([]string{"doctor"}, args...)...)
	doctor.Env, doctor.Dir = append(i.Env(), "NO_COLOR=1"), t.TempDir()
	terminal, err := pty.Start(doctor)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }()
	if err := terminal.SetReadDeadline(time.Now().Add(3 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	for buffer, answered := make([]byte, 4096), 0; ; {
		n, err := terminal.Read(buffer)
		shown.Write(buffer[:n])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%v:\n%s", err, &shown)
		}
		if err != nil { // the program has closed the terminal
			return shown.String(), doctor.Wait()
		}
		for question, answer := range answers {
			if strings.HasSuffix(shown.String(), question) && shown.Len() > answered {
				answered = shown.Len()
				if strings.HasPrefix(question, "Password") {
					i.Await("the terminal to hide the password", func() bool { return !echoes(t, terminal) })
				}
				if _, err := io.WriteString(terminal, answer+"\r"); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// echoes reports whether the terminal shows what is typed.
func echoes(t *testing.T, terminal *os.File) bool {
	t.Helper()
	raw, err := terminal.SyscallConn() // Fd would end the deadlines
	if err != nil {
		t.Fatal(err)
	}
	var settings *unix.Termios
	var failed error
	if err := raw.Control(func(fd uintptr) { settings, failed = unix.IoctlGetTermios(int(fd), unix.TCGETS) }); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	return settings.Lflag&unix.ECHO != 0
}

// watch starts `keyward doctor --watch`, which must end after the repair.
func watch(t *testing.T, i *keywardtest.Installation) (ended func() error) {
	t.Helper()
	doctor := exec.CommandContext(t.Context(), i.Binary, "doctor", "--watch")
	doctor.Env = i.Env()
	out, err := doctor.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := doctor.Start(); err != nil {
		t.Fatal(err)
	}
	first := make([]byte, len("✗"))
	if _, err := io.ReadFull(out, first); err != nil || string(first) != "✗" {
		t.Errorf("the first report begins with %q, %v", first, err)
	}
	return func() error {
		rest, err := io.ReadAll(out)
		if !strings.Contains(string(rest), "\n✓ key store") {
			t.Errorf("the last report does not say that the key store is well:\n%s", rest)
		}
		return errors.Join(err, doctor.Wait())
	}
}
