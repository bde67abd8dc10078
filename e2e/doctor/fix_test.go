//go:build long

package doctor

import (
	"bufio"
	"cmp"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/creack/pty"
	"golang.org/x/sys/unix"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/provision"
)

func TestFix(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	t.Run("the cause is gone", func(t *testing.T) { reconnect(t, i) })
	t.Run("by the doctor", func(t *testing.T) { fix(t, i) })
	t.Run("before a lock-out", func(t *testing.T) { guess(t, i) })
	t.Run("a step that is left to the operator", func(t *testing.T) { leftStep(t, i) })
	t.Run("a wrong password", func(t *testing.T) { wrongPassword(t, i) })
	t.Run("a key that is being deleted", func(t *testing.T) { fixKey(t, i) })
	t.Run("admin is locked", func(t *testing.T) { fixAsOtherAdmin(t, i) }) // last, because drills need admin
}

// fixAsOtherAdmin repairs kmsuser in a cluster whose first administrator cannot log in.
func fixAsOtherAdmin(t *testing.T, i *keywardtest.Installation) {
	start(t, i, "invalid-credentials")
	exampleShell(t, i, t.TempDir(), `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
hsm_cli user create --username alice --role admin --password alicesPassword
for n in {1..100}; do
  CLOUDHSM_PIN=admin:notThePassword hsm_cli key list || true
  if hsm_cli user list | jq -e '.data.users[] | select(.username == "admin") | .locked != "false"'; then break; fi
done`)
	shown, err := talk(t, i, doctorCommand(t, i, "--fix"), func(shown string) (string, bool) {
		if strings.HasSuffix(shown, "Password of alice: ") {
			return "alicesPassword", true
		}
		if strings.HasSuffix(shown, "type skip. ") {
			return "skip", true
		}
		return "y", strings.HasSuffix(shown, doIt) || strings.HasSuffix(shown, "Password of admin: ")
	})
	if k, _ := examine(t, i); k.ConnectionState != "CONNECTED" {
		t.Errorf("%v, and the key store is %s:\n%s", err, k.ConnectionState, shown)
	}
}

// TestFixAfterSkippedDeletion keeps a lost HSM. Its replacement then fills the quota, and no deletion will make room for another.
func TestFixAfterSkippedDeletion(t *testing.T) {
	t.Parallel()
	i := exampletest.StartBesideOlderStore(t, 3)
	if out, status := run(t, i, nil, "drill", "start", "hsm-lost"); status != 0 {
		t.Fatal(out)
	}
	shown, _ := converse(t, i, map[string]string{doIt: "y", "type skip. ": "skip"}, "--fix")
	if strings.Count(shown, doIt) != 1 || doctorFailed(shown) {
		t.Errorf("want one new HSM and a report:\n%s", shown)
	}
}

// doctorFailed reports whether a repair has ended with an error instead of a report.
func doctorFailed(shown string) bool { return strings.Contains(shown, "to see what is left") }

// TestFixOfExternalKeyStore has only the permissions that exist on AWS, where a disconnected key store no longer shows why it failed.
func TestFixOfExternalKeyStore(t *testing.T) {
	t.Parallel()
	p := xkstest.Start(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: append(p.Flags(t), "--empty")})
	made, err := i.KMS().CreateCustomKeyStore(t.Context(), xkstest.Store("external"))
	if err != nil {
		t.Fatal(err)
	}
	p.Misbehave(xkstest.Answer(&xks.Error{Name: xks.AuthenticationFailed}))
	if _, err := i.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: made.CustomKeyStoreId}); err != nil {
		t.Fatal(err)
	}
	i.Await("the connection to fail", func() bool { k, _ := examine(t, i); return k.ConnectionState == "FAILED" })
	_, variables := user(t, i, "operator", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"kms:*","Resource":"*"}]}`)
	doctor := doctorCommand(t, i, "--fix")
	doctor.Env = append(doctor.Env, variables...)
	shown, _ := talk(t, i, doctor, func(shown string) (string, bool) {
		if strings.HasSuffix(shown, "type skip. ") {
			p.Misbehave(nil)
			return "", true
		}
		return "y", strings.HasSuffix(shown, doIt)
	})
	if k, _ := examine(t, i); k.ConnectionState != "CONNECTED" {
		t.Errorf("the key store is %s:\n%s", k.ConnectionState, shown)
	}
}

// fixKey brings back a KMS key with --key.
func fixKey(t *testing.T, i *keywardtest.Installation) {
	k, _ := examine(t, i)
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &k.Id})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.KeyId}); err != nil {
		t.Fatal(err)
	}
	shown, _ := converse(t, i, map[string]string{doIt: "y"}, "--fix", "--key", *made.KeyMetadata.KeyId)
	if _, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: made.KeyMetadata.KeyId, Plaintext: []byte("text")}); err != nil || doctorFailed(shown) {
		t.Errorf("%v:\n%s", err, shown)
	}
}

// TestFixEnablesOnlyOnPurpose has two disabled keys that clients call. A script enables none, and a person chooses one.
func TestFixEnablesOnlyOnPurpose(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	keys := createKeys(t, i, 2, kms.CreateKeyInput{})
	for _, key := range keys {
		must.Value(i.KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &key}))(t)
		encrypt(t, i.Config(), key, "a", 1, "DisabledException")
	}
	enabled := func() (n int) {
		for _, key := range keys {
			if must.Value(i.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key}))(t).KeyMetadata.Enabled {
				n++
			}
		}
		return n
	}
	script := doctorCommand(t, i, "--fix")
	script.Stdin = strings.NewReader("y\ny\n")
	if shown, err := script.CombinedOutput(); err == nil || enabled() != 0 || !strings.Contains(string(shown), "Skipped") {
		t.Errorf("a script has enabled %d keys, %v:\n%s", enabled(), err, shown)
	}
	shown, _ := talk(t, i, doctorCommand(t, i, "--fix"), func(shown string) (string, bool) {
		if strings.Count(shown, doIt) == 1 {
			return "n", strings.HasSuffix(shown, doIt)
		}
		return "y", strings.HasSuffix(shown, doIt)
	})
	if enabled() != 1 {
		t.Errorf("a person has enabled %d keys:\n%s", enabled(), shown)
	}
}

// TestDataDirectory checks that only a blank shell falls back to ./keyward-data. A command for another installation must not reach this one.
func TestDataDirectory(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	dir, home := t.TempDir(), t.TempDir()
	if err := os.Symlink(i.Data, filepath.Join(dir, "keyward-data")); err != nil {
		t.Fatal(err)
	}
	expect := func(text, variable string, args ...string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), i.Binary, args...)
		command.Dir, command.Env = dir, []string{"HOME=" + home, "AWS_EC2_METADATA_DISABLED=true", variable}
		if said, _ := command.CombinedOutput(); !strings.Contains(string(said), text) {
			t.Errorf("%s %v does not say %q:\n%s", variable, args, text, said)
		}
	}
	const blank = "NO_COLOR=1"
	expect("ExampleKeyStore", blank, "doctor")
	expect("no AWS Region is set", "AWS_ACCESS_KEY_ID=AKIAIOSFODNN7EXAMPLE", "doctor")
	expect("no AWS credentials", "AWS_REGION=eu-west-1", "doctor")
	expect("no custom key store", "AWS_REGION=eu-west-1", "doctor", "--data", "keyward-data")

	expect("kmsuser", blank, "cloudhsm-cli", "user", "list")
	expect("Configuration saved", blank, "cloudhsm-cli", "configure", "--cluster-id", "cluster-aaaaaaaaaaa", "--hsm-ca-cert", filepath.Join(i.Data, provision.ExampleName, provision.CAFile))
	expect("No endpoint is set", blank, "cloudhsm-cli", "user", "list")
}

// allFixes lets TestFixWithoutShell repair all situations.
var allFixes = flag.Bool("all-fixes", false, "let doctor --fix repair all situations")

// TestFixWithoutShell repairs situations that together need each kind of call, with no other program and no variable.
func TestFixWithoutShell(t *testing.T) {
	t.Parallel()
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	chosen := []string{"no-backup", "acl-answers", "user-mfa", "user-not-found", "cluster-deleted"}
	needOperator := []string{"hsm-lost", "locked-with-quorum", "orphans", "sessions-exhausted", "insufficient-addresses", "subnet-nearly-full", "user-logged-in"}
	for _, s := range ordered() {
		if !slices.Contains(chosen, s.Name) && (!*allFixes || slices.Contains(needOperator, s.Name)) {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			start(t, i, s.Name)
			doctor := exec.CommandContext(t.Context(), i.Binary, "doctor", "--fix", "--data", i.Data)
			doctor.Env = []string{"PATH=/nonexistent"}
			shown, err := talk(t, i, doctor, func(shown string) (string, bool) {
				if strings.HasSuffix(shown, doIt) {
					return "y", true
				}
				return "", strings.HasSuffix(shown, "Password of admin: ") || strings.HasSuffix(shown, "type skip. ")
			})
			if err != nil {
				t.Errorf("%v:\n%s", err, shown)
			}
			end(t, i, "check", s.Name)
		})
	}
}

const (
	doIt  = "Do it? [y/N] "
	ctrlC = "\x03"
)

// leftStep claims too early that kmsuser is logged out. The doctor must notice that before it touches the key store.
func leftStep(t *testing.T, i *keywardtest.Installation) {
	start(t, i, "user-logged-in")
	claims := 0
	shown, err := talk(t, i, doctorCommand(t, i, "--fix"), func(shown string) (string, bool) {
		switch {
		case strings.HasSuffix(shown, "when this is done, or type skip. "):
			return "", true
		case strings.HasSuffix(shown, "check again, or type skip. "):
			claims++
			endProcesses(t, i)
			return "", true
		default:
			return "y", strings.HasSuffix(shown, doIt)
		}
	})
	if err != nil || claims == 0 || strings.Index(shown, doIt) < strings.Index(shown, "This step is still required.") {
		t.Errorf("%v:\n%s", err, shown)
	}
	end(t, i, "check", "user-logged-in")
}

// wrongPassword checks that a repair changes nothing before the administrator has logged in.
func wrongPassword(t *testing.T, i *keywardtest.Installation) {
	start(t, i, "user-locked-out")
	shell := exec.CommandContext(t.Context(), "sh", "-c", `trap : INT; "$0" doctor --fix; stty -a`, i.Binary)
	shell.Env = i.Env()
	shown, err := talk(t, i, shell, func(shown string) (string, bool) {
		if strings.HasSuffix(shown, doIt) {
			return "y", true
		}
		return ctrlC, strings.HasSuffix(shown, "Password of admin: ")
	})
	if err != nil || !strings.Contains(shown, "stopped: ") || slices.Contains(strings.Fields(shown), "-echo") {
		t.Errorf("%v; after Ctrl-C, the doctor must stop and the terminal must echo:\n%s", err, shown)
	}
	shown, err = converse(t, i, map[string]string{doIt: "y", "Password of admin: ": "a wrong password"}, "--fix")
	if k, _ := examine(t, i); err == nil || !strings.Contains(shown, "the HSMs rejected the password for admin") || k.ConnectionState != "FAILED" {
		t.Errorf("%v, and the key store is %s:\n%s", err, k.ConnectionState, shown)
	}
	end(t, i, "stop", "user-locked-out")
}

// reconnect repairs a key store that is FAILED although the cause is gone: the user of KMS has logged out.
func reconnect(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	start(t, i, "user-logged-in")
	endProcesses(t, i)
	k, status := examine(t, i)
	if status != 1 || !slices.Equal(ids(k), []string{"reconnect"}) || !strings.Contains(k.Repair[0].Command, "key-store connect") {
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

	shown, err := converse(t, i, map[string]string{doIt: "n"}, "--fix")
	if err == nil || !strings.Contains(shown, "stopped: the remaining steps were not done") {
		t.Errorf("%v after a refusal:\n%s", err, shown)
	}
	if k, _ := examine(t, i); k.ConnectionState != "FAILED" {
		t.Errorf("after a refusal, the key store is %s", k.ConnectionState)
	}
	shown, err = converse(t, i, map[string]string{doIt: "y", "Password of admin: ": administrator(t, i)}, "--fix")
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
	return talk(t, i, doctorCommand(t, i, args...), func(shown string) (string, bool) {
		for question, answer := range answers {
			if strings.HasSuffix(shown, question) {
				return answer, true
			}
		}
		return "", false
	})
}

func doctorCommand(t *testing.T, i *keywardtest.Installation, args ...string) *exec.Cmd {
	doctor := exec.CommandContext(t.Context(), i.Binary, append([]string{"doctor"}, args...)...)
	doctor.Env = i.Env()
	return doctor
}

// talk runs the doctor on a terminal. reply gets all that the terminal has shown, and returns the answer if that ends with a question.
func talk(t *testing.T, i *keywardtest.Installation, doctor *exec.Cmd, reply func(shown string) (answer string, asked bool)) (string, error) {
	t.Helper()
	doctor.Env, doctor.Dir = append(doctor.Env, "NO_COLOR=1"), cmp.Or(doctor.Dir, t.TempDir())
	terminal, err := pty.Start(doctor)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }()
	// Reads from the terminal ignore deadlines.
	timeout := time.AfterFunc(3*time.Minute, func() { _ = doctor.Process.Kill() })
	defer timeout.Stop()
	var shown strings.Builder
	for buffer := make([]byte, 4096); ; {
		n, err := terminal.Read(buffer)
		shown.Write(buffer[:n])
		if err != nil && !timeout.Stop() {
			wait.Timeout(t, "waited for the doctor: %v:\n%s", err, &shown)
		}
		if err != nil { // the program has closed the terminal
			return shown.String(), doctor.Wait()
		}
		answer, asked := reply(shown.String())
		if !asked {
			continue
		}
		if line := shown.String()[strings.LastIndexByte(shown.String(), '\n')+1:]; strings.Contains(strings.ToLower(line), "password") {
			i.Await("the terminal to hide the password", func() bool { return !echoes(t, terminal) })
		}
		if answer != ctrlC {
			answer += "\r"
		}
		if _, err := io.WriteString(terminal, answer); err != nil {
			t.Fatal(err)
		}
	}
}

// echoes reports whether the terminal shows what is typed.
func echoes(t *testing.T, terminal *os.File) bool {
	t.Helper()
	raw, err := terminal.SyscallConn()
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
	doctor := exec.CommandContext(t.Context(), i.Binary, "doctor", "--watch", "--key-store", provision.ExampleName)
	doctor.Env = i.Env()
	out, err := doctor.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := doctor.Start(); err != nil {
		t.Fatal(err)
	}
	reports := bufio.NewReader(out)
	for line := ""; !strings.HasPrefix(line, "✗ key store"); {
		if line, err = reports.ReadString('\n'); err != nil {
			t.Fatalf("no report shows the broken key store: %v", err)
		}
	}
	return func() error {
		rest, err := io.ReadAll(reports)
		if !strings.Contains(string(rest), "\n✓ key store") {
			t.Errorf("the last report does not say that the key store is well:\n%s", rest)
		}
		return errors.Join(err, doctor.Wait())
	}
}
