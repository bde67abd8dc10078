//go:build long

package seeds

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// idle waits for signals. It gives up eventually, so that a failed test leaves no process behind.
const idle = `i=0; while [ $((i += 1)) -lt 1200 ]; do sleep 0.1; done`

// wrap prepares `keyward dev -- sh -c SCRIPT`. In the script, $0 is keyward.
func wrap(t *testing.T, script string, flags ...string) *temporary {
	r := newTemporary(t, append([]string{"dev"}, flags...)...)
	r.Args = append(r.Args, "--", "sh", "-c", script, r.Path)
	return r
}

// startAndRead returns the first line of a run's output.
func (r *temporary) startAndRead(t *testing.T) string {
	stdout := bufio.NewReader(must.Get(r.StdoutPipe()))
	must.Do(t, r.Start())
	return strings.TrimSpace(must.Value(stdout.ReadString('\n'))(t))
}

func (r *temporary) wantStatus(t *testing.T, err error, want int) {
	t.Helper()
	if r.ProcessState.ExitCode() != want {
		t.Errorf("%q: got %v, want status %d", r.Args[1:], err, want)
	}
}

func TestWrappedCommandRunsUnchanged(t *testing.T) {
	const script = `cat; umask; ulimit -Hc; printf '[%s]' "$@"`
	args := []string{"", " a,b ", "--help", "--", "'quoted'", "–dash\r", "\xff"}

	plain := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...)
	plain.Stdin = strings.NewReader("input")
	want := mustRun(t, plain)

	r := wrap(t, `"$0" doctor >/dev/null 2>&1 </dev/null; `+script) // without a KMS request, keyward would warn
	r.Args = append(r.Args, args...)
	r.Stdin = strings.NewReader("input")
	if got, err := r.Output(); err != nil || string(got) != want || r.stderr.Len() > 0 {
		t.Errorf("got %q, %v and the log %q; want only %q", got, err, &r.stderr, want)
	}
}

func TestWrappedExitStatus(t *testing.T) {
	for want, args := range map[int][]string{
		1:   {"--seed", write(t, "users: [{name: app, policies: [None]}]"), "--", "echo"},
		2:   {"echo"},
		42:  {"--", "sh", "-c", "exit 42"},
		126: {"--", os.DevNull},
		127: {"--", "no-such-command"},
		137: {"--", "sh", "-c", "kill -9 $$"},
	} {
		r := newTemporary(t, append([]string{"dev"}, args...)...)
		out, err := r.Output()
		r.wantStatus(t, err, want)
		if len(out) > 0 {
			t.Errorf("%q printed %q", args, out)
		}
	}
}

func TestWrappedRunsDoNotShareAPort(t *testing.T) {
	r := wrap(t, `"$0" dev -- "$0" admin ready || exit 9
		"$0" dev --listen "${AWS_ENDPOINT_URL#http://}" -- true`)
	r.wantStatus(t, r.Run(), 1)
}

func TestWrappedFailureListsDenials(t *testing.T) {
	seeds := write(t, "users: [{name: nobody, accessKey: {id: nobody, secret: test}}]")

	for status := range 2 {
		r := wrap(t, fmt.Sprintf(`for id in nobody nobody AKIAPRODUCTION000001; do
				AWS_ACCESS_KEY_ID=$id "$0" clock advance 1h 2>/dev/null
			done; "$0" doctor >/dev/null 2>&1; exit %d`, status), "--seed", seeds)
		r.wantStatus(t, r.Run(), status)

		for _, part := range []string{"user/nobody", "AKIAPRODUCTION000001", "AWS_PROFILE"} {
			if strings.Count(r.stderr.String(), part) != status {
				t.Errorf("want %s %d times in %q", part, status, &r.stderr)
			}
		}
	}
}

func TestWrappedCommandCanCleanUpAfterSignal(t *testing.T) {
	keywardtest.DeliverHangups()

	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		r := wrap(t, fmt.Sprintf(`trap '"$0" admin ready && exit 42; exit 1' %d; echo; %s`, s, idle))
		r.startAndRead(t)

		must.Do(t, r.Process.Signal(s))
		r.wantStatus(t, r.Wait(), 42)
	}
}

func TestWrappedStartupIsInterrupted(t *testing.T) {
	r := wrap(t, "true", "--key-store")
	must.Do(t, r.Start())
	r.awaitEndpoint(t)

	must.Do(t, r.Process.Signal(syscall.SIGTERM))
	r.wantStatus(t, r.Wait(), 1)
}

func TestWrappedCommandGetsCtrlCOnce(t *testing.T) {
	// keyward is stopped during Ctrl-C, so that a duplicate cannot merge with the original.
	r := wrap(t, `trap 'echo interrupted' INT; trap 'trap - INT; kill -INT $$' TERM
		if test -t 0; then read -r line </dev/tty; fi; echo "$line"; `+idle)
	stdout := bufio.NewReader(must.Get(r.StdoutPipe()))
	keyboard := must.Value(pty.Start(r.Cmd))(t)
	defer func() { must.Do(t, keyboard.Close()) }()

	press := func(keys, want string) {
		must.Value(keyboard.WriteString(keys))(t)
		if got, err := stdout.ReadString('\n'); got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	press("typed\n", "typed\n")
	must.Do(t, r.Process.Signal(syscall.SIGSTOP))
	press("\x03", "interrupted\n")
	must.Do(t, errors.Join(r.Process.Signal(syscall.SIGCONT), r.Process.Signal(syscall.SIGTERM)))

	if rest := must.Get(io.ReadAll(stdout)); len(rest) > 0 {
		t.Errorf("the command also printed %q", rest)
	}
	if err := r.Wait(); r.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGINT {
		t.Errorf("got %v, want keyward to die from SIGINT like its command", err)
	}
}

func TestKilledWrapperLeavesNoProcess(t *testing.T) {
	r := wrap(t, `echo "${AWS_ENDPOINT_URL#http://}"; `+idle, "--key-store")
	address := r.startAndRead(t)
	children := strings.Fields(mustRun(t, exec.Command("pgrep", "-P", fmt.Sprint(r.Process.Pid))))

	must.Do(t, r.Process.Kill())
	for _, pid := range children {
		wait.Within(t, time.Minute, "the exit of process "+pid, func() bool {
			commandLine, _ := os.ReadFile("/proc/" + pid + "/cmdline") // empty for a zombie
			return len(commandLine) == 0
		})
	}
	_ = r.Wait() // reports the signal

	if _, err := net.Dial("tcp", address); err == nil {
		t.Errorf("%s is still open", address)
	}
	must.Do(t, os.RemoveAll(must.Get(filepath.Glob(r.Dir + "/keyward-dev.*"))[0]))
}

func TestCiphertextSurvivesRestartOfDev(t *testing.T) {
	keywardtest.NeedTools(t)
	seeds := write(t, keywardtest.Blocks(t, localKMSPage, "testing", "yaml")[0].Text)

	encrypt := wrap(t, `printf hello | aws kms encrypt --key-id alias/app --plaintext fileb:///dev/stdin \
		--query CiphertextBlob --output text | base64 -d`, "--seed", seeds)
	ciphertext := write(t, string(must.Value(encrypt.Output())(t)))

	decrypt := wrap(t, "aws kms decrypt --ciphertext-blob 'fileb://"+ciphertext+"'", "--seed", seeds)
	decrypt.wantStatus(t, decrypt.Run(), 0)
}
