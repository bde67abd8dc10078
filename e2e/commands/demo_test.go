//go:build long

package commands

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/creack/pty"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// newDemo prepares `keyward demo`. The test fails if the demo leaves a file in its working, home or
// temporary directory.
func newDemo(t *testing.T, env []string) *exec.Cmd {
	t.Helper()
	binary, dir := keywardtest.Binary(t), t.TempDir()

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(func() {
		cancel()
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	})

	demo := exec.CommandContext(ctx, binary, "demo")
	demo.Dir = dir
	demo.Env = append(env, "HOME="+dir, "TMPDIR="+dir)
	return demo
}

// TestDemoIgnoresTheShell runs the demo in the shell of another installation, with further settings
// that would each break or redirect it.
func TestDemoIgnoresTheShell(t *testing.T) {
	t.Parallel()
	other := keywardtest.Start(t, keywardtest.Options{})
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the demo used an endpoint or proxy of the shell: %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer elsewhere.Close()

	env := other.Env()
	for _, name := range []string{
		"AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_CLOUDHSM_V2", "HTTP_PROXY", "HTTPS_PROXY",
	} {
		env = append(env, name+"="+elsewhere.URL)
	}
	for _, name := range []string{
		"AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_CA_BUNDLE", "CLOUDHSM_ROLE", "CLOUDHSM_PIN",
		"KEYWARD_DATABASE", "KEYWARD_SEAL_PASSPHRASE", "KEYWARD_SEED", "KEYWARD_SERVICE",
		"KEYWARD_POD", "KEYWARD_MAX_CONNECTIONS",
	} {
		env = append(env, name+"=invalid")
	}

	if out, err := newDemo(t, env).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}

	keys := must.Value(other.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}))(t).Keys
	if len(keys) > 0 {
		t.Errorf("the demo created %d keys in the shell's installation", len(keys))
	}
}

func TestInterruptedDemo(t *testing.T) {
	t.Parallel()
	keywardtest.DeliverHangups()

	signal := func(s syscall.Signal) func(*exec.Cmd, io.Closer) error {
		// A terminal signals the whole process group.
		return func(demo *exec.Cmd, _ io.Closer) error { return syscall.Kill(-demo.Process.Pid, s) }
	}
	for name, interrupt := range map[string]func(demo *exec.Cmd, output io.Closer) error{
		"interrupt":   signal(syscall.SIGINT),
		"hangup":      signal(syscall.SIGHUP),
		"closed_pipe": func(_ *exec.Cmd, output io.Closer) error { return output.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			demo := newDemo(t, os.Environ())
			demo.Stderr = logs.Capture(t, "keyward demo")
			demo.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			output := must.Value(demo.StdoutPipe())(t)
			must.Do(t, demo.Start())

			for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "aws kms create-key"); {
				if !lines.Scan() {
					t.Fatalf("the demo ended early: %v", demo.Wait())
				}
			}
			must.Do(t, interrupt(demo, output))

			if err := demo.Wait(); !demo.ProcessState.Exited() {
				t.Errorf("the demo was killed: %v", err)
			}
		})
	}
}

// TestDemo runs `keyward demo` and checks the order of its scenes.
func TestDemo(t *testing.T) {
	t.Parallel()
	demo := newDemo(t, os.Environ())
	var stderr strings.Builder
	demo.Stderr = &stderr
	out, err := demo.Output()
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, &stderr)
	}
	rest := string(out)
	for _, want := range []string{
		`"ConnectionState": "CONNECTED"`, "aws kms create-key --origin AWS_CLOUDHSM", "attack at dawn",
		"(KMSInvalidStateException)", `"ConnectionErrorCode": "INVALID_CREDENTIALS"`,
		"Login failed: Incorrect authentication credentials", `"locked": "inconsistent"`,
		`"ConnectionErrorCode": "USER_LOCKED_OUT"`, "$ keyward doctor", "✗ key store", "✗ kmsuser", "✗ calls", "\nDo ", `"ConnectionState": "CONNECTED"`, "attack at dawn",
		"$ keyward doctor", "✓ key store", "✓ kmsuser", "✓ keys",
		" dev -- make test", " drill start --surprise",
	} {
		_, after, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("the demo does not show %q where it should:\n%s", want, out)
		}
		rest = after
	}
	if _, end, _ := strings.Cut(string(out), "No problems found"); strings.Contains(end, "continuous backups") {
		t.Errorf("the demo advises backups of its temporary directory:\n%s", out)
	}
}

// slowGo stands in for a compiler that is busy until a file exists. Then it "builds" the binary that the tests have built.
const slowGo = `#!/bin/sh
echo modernc.org/sqlite/lib >&2
until [ -e released ]; do sleep 0.1; done
cp "$BINARY" keyward
`

// TestDemoScript checks that ./demo shows the elapsed time while Go compiles, and then runs the demo.
func TestDemoScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script, err := os.ReadFile("../../demo")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"demo": string(script), "go": slowGo} {
		// Linux refuses to run a file that is open for writing, as it would be in the children of parallel tests.
		write := exec.Command("install", "-m", "700", "/dev/stdin", filepath.Join(dir, name))
		write.Stdin = strings.NewReader(text)
		if err := write.Run(); err != nil {
			t.Fatal(err)
		}
	}
	demo := exec.Command(filepath.Join(dir, "demo"), "--help")
	demo.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "BINARY="+keywardtest.Binary(t))
	terminal, err := pty.Start(demo)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }()
	if err := terminal.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	shown := ""
	expect := func(want string) {
		t.Helper()
		for buffer := make([]byte, 1024); !strings.Contains(shown, want); {
			n, err := terminal.Read(buffer)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				wait.Timeout(t, "waited for %q after:\n%s", want, shown)
			}
			if err != nil {
				t.Fatalf("%v; expected %q after:\n%s", err, want, shown)
			}
			shown += string(buffer[:n])
		}
		_, shown, _ = strings.Cut(shown, want)
	}
	expect("Building ./keyward")
	expect("compiling modernc.org/sqlite/lib")
	expect("compiling modernc.org/sqlite/lib")
	if err := os.WriteFile(filepath.Join(dir, "released"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect("Usage: keyward demo")
	if err := demo.Wait(); err != nil {
		t.Error(err)
	}
}
