package main

import (
	"crypto"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/creack/pty"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/devicetest"
)

// expect runs a command, and checks its exit status and parts of its output, which must never have a PIN.
func expect(t *testing.T, command *exec.Cmd, status int, parts ...string) {
	t.Helper()
	out, err := command.CombinedOutput()
	if command.ProcessState.ExitCode() != status || strings.Contains(string(out), devicetest.PIN) {
		t.Fatalf("%v: %v, want status %d and no PIN:\n%s", command, err, status, out)
	}
	for _, part := range parts {
		if !strings.Contains(string(out), part) {
			t.Errorf("%v does not print %q:\n%s", command, part, out)
		}
	}
}

func keyward(t *testing.T, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "keyward", args...)
}

func TestDeviceCheck(t *testing.T) {
	t.Parallel()
	for want, fake := range map[string]devicetest.Fake{
		"✓ scheme    AES-GCM\n":                                    {IV: devicetest.CallersIV, Block: ck.CKM_AES_ECB},
		"✓ scheme    AES-GCM with the device's IV\n":               {IV: devicetest.ReplacesZeros},
		"✓ scheme    AES-GCM with an appended IV\n":                {IV: devicetest.AppendsIV},
		"✓ scheme    XAES-256-GCM":                                 {Block: ck.CKM_AES_CBC},
		"✓ scheme    RSA-OAEP with SHA-256\n":                      {OAEP: crypto.SHA256},
		"! key       keyward: AES-256, extractable":                {IV: devicetest.CallersIV, Extractable: true},
		"✓ key       keyward: AES, not extractable":                {Block: ck.CKM_AES_CBC, Generic: true},
		"! key       keyward: AES-256, the device does not report": {IV: devicetest.CallersIV, Silent: true},
		"! login     already logged in":                            {IV: devicetest.CallersIV, LoginError: ck.CKR_USER_ALREADY_LOGGED_IN},
	} {
		uri, _, _ := fake.Install(t)
		expect(t, keyward(t, "device", "check", uri), 0, want, " ms per decryption")
	}
	uri, library, pinFile := devicetest.Fake{}.Install(t)
	for changed, want := range map[string]string{
		uri: "no encryption scheme works with the key",
		strings.Replace(uri, library, "/absent.so", 1):     "loading /absent.so: ",
		strings.Replace(uri, pinFile, "/absent", 1):        "reading the device's PIN: open /absent",
		strings.Replace(uri, "=fake", "=other", 1):         `token "other" is missing: the library has ["token=fake;serial=1"]`,
		strings.Replace(uri, "=fake", "=fake;serial=2", 1): `token "fake" is missing`,
		strings.Replace(uri, "=keyward", "=other", 1):      "has no key with this label\nhint: correct the key label (object=) in the URI, or create",
		uri + "&pin-value=" + devicetest.PIN:               "other users can read command-line arguments",
	} {
		expect(t, keyward(t, "device", "check", changed), 1, want)
	}
	expect(t, keyward(t, "version", uri+"&pin-value="+devicetest.PIN), 2)
}

func TestWithoutDeviceProgram(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	alone := filepath.Join(t.TempDir(), "keyward")
	expect(t, exec.Command("cp", binary, alone), 0)
	uri, _, _ := devicetest.Fake{}.Install(t)
	expect(t, exec.Command(alone, "device", "check", uri), 1, "keyward-device is missing", "hint: install keyward-device from the release archive")
}

// TestWrongPIN counts the logins of commands. Then it starts keyward again and again, like a service manager that ignores the exit status.
func TestWrongPIN(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	uri, library, pinFile := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty", "--seal", uri}})
	hasWrongPINs := func(want int) {
		t.Helper()
		if fake, err := devicetest.Read(library); err != nil || fake.Wrong != want {
			t.Fatalf("the token is %+v, %v; want %d wrong PINs", fake, err, want)
		}
	}
	backups := t.TempDir()
	backup := strings.TrimSpace(i.Shell(backups, "keyward admin backup --to . --seal '"+uri+"'", ""))
	for _, args := range [][]string{
		{"backup", "--to", "."}, {"restore", "--check", backup}, {"restore", backup, "--data", "restored"},
		{"recover"}, {"trail", "verify"}, {"trail", "keys"}, {"seal", "add", "--new-seal", uri},
	} {
		must.Do(t, os.WriteFile(pinFile, []byte(devicetest.PIN+"?"), 0o600))
		command := keyward(t, append(append([]string{"admin"}, args...), "--seal", uri)...)
		command.Dir, command.Env = backups, i.Env()
		expect(t, command, 77, "the PIN is wrong")
		hasWrongPINs(1)
		must.Do(t, os.WriteFile(pinFile, []byte(devicetest.PIN), 0o600))
		expect(t, keyward(t, "device", "check", uri), 0)
	}
	i.Stop()
	if files := keywardtest.InFiles(t, i.Data, []byte(devicetest.PIN)); len(files) > 0 || strings.Contains(i.Log(), devicetest.PIN) {
		t.Errorf("the PIN is in %v, or in the log:\n%s", files, i.Log())
	}
	sealed, err := os.ReadFile(filepath.Join(i.Data, "root.key"))
	must.Do(t, err)
	up := func() *exec.Cmd { return keyward(t, "up", "--data", i.Data, "--listen", "127.0.0.1:0", "--seal", uri) }

	must.Do(t, os.WriteFile(pinFile, []byte(devicetest.PIN+"?"), 0o600))
	for n := 1; n < devicetest.Tries; n++ {
		expect(t, up(), 77, "the PIN is wrong", "hint: correct the PIN")
		hasWrongPINs(n)
	}
	check := func(typed string) *exec.Cmd {
		keyboard, terminal, err := pty.Open()
		must.Do(t, err)
		t.Cleanup(func() { must.Do(t, errors.Join(keyboard.Close(), terminal.Close())) })
		_, err = keyboard.WriteString(typed)
		must.Do(t, err)
		command := keyward(t, "device", "check", uri)
		command.Stdin = terminal
		return command
	}
	for _, command := range []*exec.Cmd{up(), keyward(t, "admin", "seal", "list", "--data", i.Data, "--seal", uri), keyward(t, "device", "check", uri), check("\n")} {
		expect(t, command, 77, "the PIN was not tried")
		hasWrongPINs(devicetest.Tries - 1)
	}
	if now, err := os.ReadFile(filepath.Join(i.Data, "root.key")); err != nil || string(now) != string(sealed) {
		t.Errorf("root.key has changed: %v", err)
	}

	must.Do(t, os.WriteFile(pinFile, []byte(devicetest.PIN), 0o600))
	expect(t, check("yes\n"), 0, "One more wrong PIN locks the token")
	hasWrongPINs(0)
	i.Up()
}

// TestOnlyPINErrorsForbidARestart checks the exit status for errors of the login.
func TestOnlyPINErrorsForbidARestart(t *testing.T) {
	t.Parallel()
	for code, status := range map[ck.Error]int{
		ck.CKR_PIN_INVALID: 77, ck.CKR_PIN_LEN_RANGE: 77, ck.CKR_PIN_EXPIRED: 77, ck.CKR_PIN_LOCKED: 77,
		ck.CKR_SESSION_COUNT: 1, ck.CKR_GENERAL_ERROR: 1, ck.CKR_USER_ANOTHER_ALREADY_LOGGED_IN: 1,
	} {
		uri, _, _ := devicetest.Fake{IV: devicetest.CallersIV, LoginError: code}.Install(t)
		expect(t, keyward(t, "up", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--seal", uri), status, code.Error())
	}
}

// TestRenamedToken checks that a seal belongs to its key, and that the PIN goes only to the token that the URI names.
func TestRenamedToken(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	old, library, _ := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty", "--seal", old}})
	i.Stop()
	seal := func(args ...string) *exec.Cmd {
		return keyward(t, append([]string{"admin", "seal"}, append(args, "--data", i.Data)...)...)
	}
	devicetest.Change(t, library, func(f *devicetest.Fake) { f.Token, f.Logins = "renamed", 0 })
	expect(t, seal("list", "--seal", old), 1, "token=renamed", "does not invalidate its seals")
	if fake, err := devicetest.Read(library); err != nil || fake.Logins != 0 {
		t.Errorf("the token is %+v, %v; want no login", fake, err)
	}
	renamed := strings.Replace(old, "=fake", "=renamed", 1)
	expect(t, seal("add", "--seal", renamed, "--new-seal", renamed), 0, "seal 1 (device key pkcs11:token=fake;object=keyward) already unlocks the root key")
	other, _, _ := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	expect(t, seal("list", "--seal", other), 1, "this seal does not open the root key")
	keywardtest.Start(t, keywardtest.Options{Binary: binary, Data: i.Data, Args: []string{"--empty", "--seal", renamed}})
}

// TestRotationWithDevice rotates the root key. The device must open the new secret at the next start.
func TestRotationWithDevice(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	uri, _, _ := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty", "--seal", uri}})
	i.Shell(t.TempDir(), "keyward admin rotate-root-key", "")
	i.Kill()
	i.Up()
	if out := i.Shell(t.TempDir(), "keyward admin rotate-root-key", ""); !strings.Contains(out, "to secret 5, for the seals 1 (device key ") {
		t.Errorf("after a restart: %s", out)
	}
}

// TestDeviceFails checks that a first start leaves neither a root key nor a process if the library hangs or crashes.
func TestDeviceFails(t *testing.T) {
	t.Parallel()
	for signal, want := range map[syscall.Signal]string{syscall.SIGSTOP: "the device did not respond within 10s", syscall.SIGKILL: "keyward-device ended unexpectedly"} {
		uri, library, _ := devicetest.Fake{IV: devicetest.CallersIV, LoginSignal: signal}.Install(t)
		data := filepath.Join(t.TempDir(), "data")
		expect(t, keyward(t, "up", "--data", data, "--listen", "127.0.0.1:0", "--seal", uri), 1, `logging in to token "fake": `+want, "hint: check the device")
		fake, err := devicetest.Read(library)
		must.Do(t, err)
		if err := syscall.Kill(fake.PID, 0); fake.Logins != 1 || !errors.Is(err, syscall.ESRCH) {
			t.Errorf("%d logins, and the process: %v", fake.Logins, err)
		}
		if _, err := os.Stat(filepath.Join(data, "root.key")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("root.key: %v", err)
		}
	}
}

// TestPINFiles checks that neither an editor's additions nor a file with more than the PIN cost a try.
func TestPINFiles(t *testing.T) {
	t.Parallel()
	uri, library, pinFile := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	for _, scheme := range []string{"file:", "file://", "file://localhost"} {
		expect(t, keyward(t, "device", "check", strings.Replace(uri, pinFile, scheme+pinFile, 1)), 0)
	}
	must.Do(t, os.WriteFile(pinFile, []byte("\ufeff"+devicetest.PIN+"\r\n"), 0o600))
	expect(t, keyward(t, "device", "check", uri), 0)
	for content, want := range map[string]string{
		"\n":                             "is empty",
		devicetest.PIN + "\n\n":          "has several lines",
		"# the PIN\r\n" + devicetest.PIN: "has several lines",
	} {
		must.Do(t, os.WriteFile(pinFile, []byte(content), 0o600))
		expect(t, keyward(t, "device", "check", uri), 1, want)
	}
	if fake, err := devicetest.Read(library); err != nil || fake.Wrong != 0 {
		t.Errorf("the token is %+v, %v; want no wrong PIN", fake, err)
	}
}

func TestMisspeltSeal(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"TPM", "tpm2", "/dev/tpmrm0", "PKCS11:token=prod", devicetest.PIN} {
		expect(t, keyward(t, "up", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--seal", name), 1, "must be tpm, tpm:PATH, pkcs11:… or aws-kms:ARN")
	}
}

// TestDeviceAsOnlySeal checks the warnings while the loss of a device would lose all keys, and the advice after the removal of its seal.
func TestDeviceAsOnlySeal(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	uri, _, _ := devicetest.Fake{IV: devicetest.CallersIV}.Install(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty", "--seal", uri}})
	dir := t.TempDir()
	shell := func(script string) string {
		out := i.Shell(dir, "exec 2>&1; HSM='"+uri+"'\n"+script, "")
		return strings.Join(strings.Fields(out), " ") // the doctor wraps its lines
	}
	const warning, list, doctor = "no passphrase or key file unlocks", `keyward admin seal list --seal "$HSM"`, "keyward doctor || true"
	for name, out := range map[string]string{"the log": i.Log(), "the list": shell(list), "the doctor": shell(doctor)} {
		if !strings.Contains(out, warning) {
			t.Errorf("%s has no warning:\n%s", name, out)
		}
	}
	if out := shell(`keyward admin seal add --seal "$HSM" --new-seal-key second.key` + "\n" + list + "\n" + doctor); strings.Contains(out, warning) {
		t.Errorf("a warning in spite of a key file:\n%s", out)
	}
	if out := shell("keyward admin seal remove 1 --seal-key second.key --yes"); !strings.Contains(out, "delete them, or delete the seal's key in the device") {
		t.Errorf("the advice does not fit a device:\n%s", out)
	}
}
