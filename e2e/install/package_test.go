//go:build long

package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

// TestPackage runs the commands of docs/getting-started/install.md for Debian on a machine with systemd, crashes keyward, upgrades the package while
// keyward serves requests, boots the machine again without the node's database, and purges the package. The machine is a container, so
// the test changes nothing on this one.
func TestPackage(t *testing.T) {
	needRoot(t, "apt", "dpkg", "systemd-nspawn", "adduser", "zsh", "fish", "pkcs11-tool", "softhsm2-util", "/usr/lib/postgresql/15/bin/postgres")
	needOverlay(t)
	m := connectMachines(t)
	deb, dir := artefact(t, "*.deb"), t.TempDir()
	server := bootMachine(t, m, dir, deb, "the machine is running")
	page := func(of, name string) string {
		return "cd /root\nsudo() { \"$@\"; }\n" + keywardtest.Script(keywardtest.Blocks(t, "../../docs/"+of, name, "sh"))
	}
	server.run(page("getting-started/install.md", "install-package"))
	server.run(`zsh -c 'autoload -Uz compinit; compinit -uD; [[ $_comps[keyward] == _keyward ]]'
		test "$(fish -c 'complete --do-complete "keyward adm"' | cut -f1)" = admin`)
	server.run(`echo 'KEYWARD_OPTIONS="--listen 0.0.0.0:4766 --tls-self-signed"' >/etc/default/keyward`)
	if got := server.run(page("getting-started/install.md", "start-package")); !strings.Contains(got, `"ConnectionState": "CONNECTED"`) {
		t.Errorf("the page's commands did not print a connected key store:\n%s", got)
	}

	data := filepath.Join(dir, "changes/var/lib/keyward")
	if got := m.shell(t, data, encrypt+decrypt); got != "secret" {
		t.Errorf("decrypted %q", got)
	}
	// Other users can run the operators' commands with an access key, although they cannot read the data folder.
	server.run(`source /var/lib/keyward/env; install --mode=0644 "$AWS_CA_BUNDLE" /tmp/endpoint.crt
		AWS_CA_BUNDLE=/tmp/endpoint.crt setpriv --reuid=65534 --clear-groups keyward admin list-accounts`)
	server.run(`source /var/lib/keyward/env; test "$KEYWARD_PKCS11_MODULE" = /usr/lib/keyward/libkeyward-pkcs11.so
		pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --list-slots | grep 'token label.*hsm1'`)

	const process = "systemctl show --property=MainPID --value keyward"
	server.run("kill -s ABRT $(" + process + ")")
	server.waitFor("keyward.service: Main process exited, code=exited, status=2/") // as after a panic
	server.waitFor("Started keyward.service")
	if got := m.shell(t, data, decrypt); got != "secret" {
		t.Errorf("decrypted %q after a crash", got)
	}

	server.backUp(page("operations/backup.md", "backup-timer"))
	server.run(page("operations/seals.md", "package-seal") + `test -s /etc/keyward/seal-options
		test "$(ls /var/backups/keyward | grep --count '\.kwb$')" = 3 # the page has made a backup
		systemctl reset-failed keyward-backup # systemd allows five starts in ten seconds
		systemctl start keyward-backup`)
	server.run(page("operations/hardware-seals.md", "device-package") + createToken)
	server.sealInDevice("keyward", "/etc/keyward/seal-options", "--data /var/lib/keyward", "/etc/keyward/new.key")
	server.run("systemctl start keyward-backup")

	before := server.run(process)
	server.run("dpkg --install /root/keyward_*.deb")
	if server.run(process) == before {
		t.Error("the upgrade did not restart the service")
	}
	if got := m.shell(t, data, decrypt); got != "secret" {
		t.Errorf("decrypted %q after the upgrade", got)
	}
	server.run("systemctl stop keyward")
	server.run(createDatabase + page("high-availability/multi-node.md", "node-package") + page("high-availability/hsm-hosts.md", "node-package") +
		"AWS_ENDPOINT_URL=https://localhost:4766 keyward admin ready; test -s /var/lib/keyward/hsms/host")
	server.sealInDevice("keyward-node", "/etc/keyward/node", "--database postgres://postgres@127.0.0.1/keyward", "/etc/keyward/seal.key")
	server.run(`eval "$(keyward admin recover --database postgres://postgres@127.0.0.1/keyward --seal-key /etc/keyward/seal.key)"
		export AWS_ENDPOINT_URL=https://localhost:4766 AWS_CA_BUNDLE=/etc/keyward/tls.crt
		trap 'journalctl --unit=keyward-node-backup >&2' EXIT
		before=$(ls /var/backups/keyward | wc --lines)
		` + page("operations/backup.md", "node-backup-timer") + `test "$(ls /var/backups/keyward | wc --lines)" = $((before + 1))`)

	server.runProxy()

	server.run(`echo 'KEYWARD_OPTIONS="--listen 0.0.0.0:4767"' >>/etc/keyward/node`) // both services run from now on
	server.stop()
	server = bootMachine(t, m, dir, deb, "Started keyward.service", "waiting for the database")
	if got := m.shell(t, data, decrypt); got != "secret" {
		t.Errorf("decrypted %q after the machine was booted again", got)
	}
	server.run(startDatabase)
	server.waitFor("Started keyward-node.service")

	server.run("dpkg --purge keyward")
	if got := server.run("systemctl show --property=ActiveState --value keyward keyward-node keyward-xks-proxy"); got != "inactive\n\ninactive\n\ninactive\n" {
		t.Errorf("the purged services are %s", got)
	}
	server.run("fails compgen -G '/etc/systemd/system/*.wants/keyward*'")
	if _, err := os.Stat(filepath.Join(data, "keyward.db")); err != nil {
		t.Errorf("purging the package deleted the keys: %v", err)
	}
}

// backUp makes the first backup, and another one after a failure.
func (m machine) backUp(page string) {
	m.t.Helper()
	const last = "keyward_last_backup_timestamp_seconds"
	got := m.run(`last() { curl --silent --insecure https://localhost:4766/metrics | grep ^` + last + `; }
before=$(last)
` + page + `
systemctl show --property=Result --value keyward-backup
first=$(last)
[ "$first" != "$before" ] || echo the first backup does not count
mv /etc/keyward/backup-passphrase /root/
fails systemctl start keyward-backup 2>/dev/null
systemctl show --property=ActiveState --value keyward-backup
[ "$(last)" = "$first" ] || echo a failed backup counts
mv /root/backup-passphrase /etc/keyward/
systemctl start keyward-backup
systemctl show --property=ActiveState --value keyward-backup keyward-backup.timer
second=$(last)
[ "$second" != "$first" ] || echo the second backup does not count
ls /var/backups/keyward | grep --count '^keyward-.*\.kwb$'
`)
	if want := "success\nfailed\ninactive\n\nactive\n2\n"; !strings.HasSuffix(got, want) {
		m.t.Errorf("backups by the timer's service: %s", got)
	}
}

const (
	deviceURI = "pkcs11:token=prod;object=keyward?module-path=/usr/lib/softhsm/libsofthsm2.so&pin-source=/etc/keyward/pin"
	// withToken runs a program as the services do.
	withToken = "SOFTHSM2_CONF=/etc/keyward/softhsm2.conf setpriv --reuid=keyward --regid=keyward --clear-groups "

	createToken = `install -d -o keyward /var/lib/keyward/tokens
echo directories.tokendir = /var/lib/keyward/tokens | install -o keyward /dev/stdin /etc/keyward/softhsm2.conf
echo right-pin | install -o keyward -m 0600 /dev/stdin /etc/keyward/pin
` + withToken + `softhsm2-util --init-token --free --label prod --so-pin 12345678 --pin right-pin
` + withToken + `keyward device check --create-key '` + deviceURI + `'`
)

// sealInDevice lets a service start with a key in SoftHSM2, and checks that systemd does not repeat a wrong PIN. variables is the service's
// environment file, flag names its installation, and keyFile is its present seal.
func (m machine) sealInDevice(service, variables, flag, keyFile string) {
	m.t.Helper()
	got := m.run(fmt.Sprintf(withToken+`keyward admin seal add %[3]s --seal-key %[5]s --new-seal '%[4]s' >&2
printf '%%s\n' 'KEYWARD_SEAL_OPTIONS="--seal %[4]s"' SOFTHSM2_CONF=/etc/keyward/softhsm2.conf >>%[2]s
mv %[5]s /root/away
echo wrong-pin >/etc/keyward/pin
systemctl restart %[1]s || true
systemctl show --property=ExecMainStatus --property=SubState --value %[1]s | sort
echo right-pin >/etc/keyward/pin
systemctl start %[1]s
mv /root/away %[5]s`, service, variables, flag, deviceURI, keyFile))
	if !strings.HasSuffix(got, "77\nfailed\n") {
		m.t.Errorf("%s after a wrong PIN: %s", service, got)
	}
}

// runProxy serves the token of createToken on port 443.
func (m machine) runProxy() {
	m.t.Helper()
	got := m.run(withToken + `keyward xks-proxy init --data /var/lib/keyward-xks-proxy --endpoint https://localhost --device '` + deviceURI + `'
echo SOFTHSM2_CONF=/etc/keyward/softhsm2.conf >/etc/keyward/xks-proxy
cp --preserve /etc/keyward/tls.crt /etc/keyward/xks-proxy.crt
cp --preserve /etc/keyward/tls.key /etc/keyward/xks-proxy.key
mkdir /etc/systemd/system/keyward-xks-proxy.service.d
printf '[Service]\nReadWritePaths=/var/lib/keyward/tokens\n' >/etc/systemd/system/keyward-xks-proxy.service.d/softhsm.conf
systemctl enable --now keyward-xks-proxy || journalctl --unit=keyward-xks-proxy
curl --silent --cacert /etc/keyward/tls.crt https://localhost/healthz`)
	if !strings.HasSuffix(got, "\nok\n") {
		m.t.Errorf("the proxy's service: %s", got)
	}
}

// asPostgres runs a program of PostgreSQL, which is no service of the machine.
const asPostgres = "setpriv --reuid=postgres --regid=postgres --clear-groups /usr/lib/postgresql/15/bin/"

const startDatabase = asPostgres + `pg_ctl --pgdata=/var/lib/postgresql/test --options='-k /tmp' --log=/var/lib/postgresql/log --wait start
`

// createDatabase starts PostgreSQL for the first time, and makes what a node needs besides.
const createDatabase = asPostgres + "initdb --auth=trust --pgdata=/var/lib/postgresql/test\n" +
	startDatabase + asPostgres + `createdb --host=/tmp keyward
export KEYWARD_DATABASE='postgres://postgres@127.0.0.1/keyward'
cd /root
head -c 32 /dev/urandom >seal.key
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout tls.key -out tls.crt
`

// needOverlay skips the test where the files of this machine cannot get a writable layer, as in most containers.
func needOverlay(t *testing.T) {
	t.Helper()
	const try = `mkdir "$1"/{changes,work}; mount -t overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" overlay "$1"`
	if out, err := exec.Command("unshare", "--mount", "bash", "-c", try, "try", t.TempDir()).CombinedOutput(); err != nil {
		t.Skipf("overlay file systems are not allowed here: %v: %s", err, out)
	}
}

// machine is a container with systemd.
type machine struct {
	*process
	leader string // process ID of its systemd
}

// bootMachine starts a container in the server's network, and waits until it has printed the texts. Its changes of files are in dir/changes.
func bootMachine(t *testing.T, m machines, dir, deb string, texts ...string) machine {
	t.Helper()
	boot, err := filepath.Abs("boot.sh")
	if err != nil {
		t.Fatal(err)
	}
	container := start(t, exec.Command("ip", "netns", "exec", m.server, "unshare", "--mount", "bash", boot, dir, deb, "/run/netns/"+m.server))
	container.waitFor(texts...)
	return machine{container, strings.TrimSpace(run(t, exec.Command("pgrep", "--parent", container.pid(), "systemd")))}
}

// run runs a script in the container and returns its output.
func (m machine) run(script string) string {
	m.t.Helper()
	return run(m.t, m.command(script))
}

// command returns the command that runs a script in the container.
func (m machine) command(script string) *exec.Cmd {
	return exec.Command("nsenter", "--target="+m.leader, "--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup", "bash", "-c", shell.Prelude+script)
}
