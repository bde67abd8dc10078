//go:build long

package install

import (
	"errors"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/base/version"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
)

// newShell begins each script as a fresh root shell of the user carol.
const newShell = `cd /root; unset TMPDIR ${!AWS_@} ${!KEYWARD_@}
export SUDO_USER=carol AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
export NO_PROXY='*' no_proxy='*' NO_COLOR=1
`

// host is a machine on which the production guide's package is installed and its backups are mounted.
type host struct {
	machine
	files string // where this machine sees the host's changed files
}

func newNetwork(t *testing.T) machines {
	t.Helper()
	needRoot(t, "apt", "dpkg", "systemd-nspawn", "adduser")
	needOverlay(t)
	return connectMachines(t)
}

// newHost runs prepare before it installs the package. A tmpfs stands in for the file server.
func newHost(t *testing.T, network machines, prepare string) host {
	t.Helper()
	return newHostWith(t, network, artefact(t, "*.deb"), prepare)
}

// newQuickHost is newHost with a binary that hashes quickly. Do not use it to test the package itself,
// to open backups in the test process, or to kill setup between two particular steps.
func newQuickHost(t *testing.T, network machines, prepare string) host {
	t.Helper()
	h := newHost(t, network, prepare)
	h.replaceBinary(keywardtest.BinaryForContainer(t))
	return h
}

// replaceBinary overwrites the package's keyward, which must not be running.
func (h host) replaceBinary(path string) {
	h.t.Helper()
	run(h.t, exec.Command("cp", path, "/proc/"+h.leader+"/root/usr/bin/keyward"))
}

func newHostWith(t *testing.T, network machines, deb, prepare string) host {
	t.Helper()
	dir := t.TempDir()
	h := host{bootMachine(t, network, dir, deb, "the machine is running"), dir + "/changes"}

	// deb may be another release than the guide's.
	install := strings.Replace(guide(t, "install"), "keyward_"+version.Release+"*", "keyward_*", 1)

	h.sh(prepare + "\n" + install +
		`echo "tmpfs /var/backups/keyward tmpfs uid=$(id -u keyward),mode=0700,nofail 0 0" >>/etc/fstab` + "\n" +
		guide(t, "mount"))
	return h
}

// guide returns the commands after a marker in the production guide.
func guide(t *testing.T, name string) string {
	t.Helper()
	return keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/production.md", name, "sh"))
}

func restoreGuide(t *testing.T, name string) string {
	t.Helper()
	return keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/restore.md", name, "sh"))
}

// sh runs a script in a new root shell, and requires success and the texts.
func (h host) sh(script string, texts ...string) string {
	h.t.Helper()
	out := h.run(newShell + script)
	keywardtest.WantTexts(h.t, out, texts...)
	return out
}

// fails runs a script in a new root shell, and requires an exit status and the texts.
func (h host) fails(status int, script string, texts ...string) string {
	h.t.Helper()
	out, err := h.command(newShell + script).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != status {
		h.t.Errorf("%s: got %v, want status %d\n%s", script, err, status, out)
	}
	keywardtest.WantTexts(h.t, string(out), texts...)
	return string(out)
}

// wantRisks runs a script and then the guide's check, which must find exactly these risks.
func (h host) wantRisks(script string, risks ...string) {
	h.t.Helper()
	script += "\n" + guide(h.t, "check")
	if len(risks) == 0 {
		h.sh(script)
		return
	}

	out := h.fails(3, script)
	for _, risk := range risks {
		keywardtest.WantTexts(h.t, out, "\n  ! "+risk)
	}
	if strings.Count(out, "\n  ! ") != len(risks) {
		h.t.Errorf("only %v should be at risk:\n%s", risks, out)
	}
}

// unchanged requires that f changes no configuration, seal or backup, and restarts no service.
func (h host) unchanged(f func()) {
	h.t.Helper()
	const state = `find /etc/keyward /etc/default/keyward* /var/backups/keyward /var/lib/keyward*/{root.key,env} \
		/root/*.env -name continuous -prune -o -type f -printf '%p %i %T@ %u %m\n' 2>&1 | sort || true
		systemctl show --property=MainPID,UnitFileState keyward keyward-events keyward-backup.timer keyward-continuous-backup`

	before := h.sh(state)
	f()
	if after := h.sh(state); after != before {
		h.t.Errorf("the host changed from\n%s\nto\n%s", before, after)
	}
}

// killAfterEachStep repeats a setup command until it finishes, and kills it once after each step that
// changes something. It returns the output of those steps.
func (h host) killAfterEachStep(command string) string {
	h.t.Helper()
	return h.sh(`killed=
	while true; do
		exec 3< <(exec ` + command + ` 2>&1); setup=$! log=
		while IFS= read -r line <&3; do
			log+=$line$'\n'
			if [[ $line =~ ^✓\ [a-z\ ]{14}\ [a-z] && $killed != *"$BASH_REMATCH"* ]]; then
				kill -KILL $setup; wait $setup || true
				killed+=$line; echo "$line"
				continue 2
			fi
		done
		wait $setup || { echo "$log"; exit 1; }
		break
	done`)
}

// dialog is a command on a terminal.
type dialog struct {
	t        *testing.T
	cmd      *exec.Cmd
	terminal io.ReadWriter
	screen   string
}

func (h host) onTerminal(script string) *dialog {
	cmd := h.command(newShell + script)
	terminal := must.Get(pty.StartWithSize(cmd, &pty.Winsize{Rows: 50, Cols: 200}))

	// A read ends only when no process has the terminal open, so this kills the whole group.
	timeout := time.AfterFunc(startTime, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	h.t.Cleanup(func() {
		timeout.Stop()
		_ = terminal.Close()
	})
	return &dialog{t: h.t, cmd: cmd, terminal: terminal}
}

// answer waits for a question, types a line, and returns the output up to the question.
func (d *dialog) answer(question, line string) string {
	d.t.Helper()
	start := len(d.screen)

	for buffer := make([]byte, 4096); !strings.Contains(d.screen[start:], question); {
		n, err := d.terminal.Read(buffer)
		if err != nil {
			d.t.Fatalf("waiting for %q: %v\n%s", question, err, d.screen)
		}
		d.screen += string(buffer[:n])
	}

	must.Get(io.WriteString(d.terminal, line+"\r"))
	return d.screen[start:]
}

// writeDownPassphrase returns the new recovery passphrase that setup shows.
func (d *dialog) writeDownPassphrase() string {
	d.t.Helper()
	return regexp.MustCompile(`(\w{4}-){7}\w{4}`).FindString(d.answer("Press Enter to hide it", ""))
}

// finish requires success, and returns the output after the last question.
func (d *dialog) finish() string {
	d.t.Helper()
	rest, _ := io.ReadAll(d.terminal) // a terminal ends with EIO
	if err := d.cmd.Wait(); err != nil {
		d.t.Fatalf("%v\n%s%s", err, d.screen, rest)
	}
	return string(rest)
}

// These scripts use a key in the standard key store and one in HSMs. decryptBoth prints "secretsecret".
const (
	encryptBoth = "\nFILE=hsm.bin" + encrypt + `KEY=$(aws kms create-key --query KeyMetadata.KeyId --output text)
aws kms encrypt --key-id "$KEY" --plaintext fileb://<(printf secret) --query CiphertextBlob --output text |
	base64 -d >standard.bin
`
	decryptBoth = "\nFILE=hsm.bin" + decrypt + "FILE=standard.bin" + decrypt
)

// newClient returns a function that runs scripts on the client's machine, with copies of the host's
// CA certificate and of Alice's credentials. The client only knows the name kms.example.com.
func newClient(h host, network machines) func(script string) string {
	dir := h.t.TempDir()
	run(h.t, exec.Command("cp", h.files+"/root/alice.env", h.files+"/var/lib/keyward/endpoint.crt", dir))

	const prelude = newShell + `cd "$0"; echo ` + serverAddress + ` kms.example.com >hosts; mount --bind hosts /etc/hosts
		source ./alice.env; export AWS_ENDPOINT_URL{,_STS}=https://kms.example.com:4766 AWS_CA_BUNDLE=$PWD/endpoint.crt
		`
	return func(script string) string {
		h.t.Helper()
		return run(h.t, exec.Command("ip", "netns", "exec", network.client,
			"unshare", "--mount", "bash", "-c", shell.Prelude+prelude+script, dir))
	}
}
