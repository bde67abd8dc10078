//go:build long

package install

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/typist"
)

const (
	secondAddress   = "192.0.2.3"
	servicesAddress = "192.0.2.4" // PostgreSQL and HAProxy

	resolveDatabase = "; echo " + servicesAddress + " db.example.com >>/etc/hosts"

	scaleOutPage = "high-availability/scale-out.md"
)

var exampleAddresses = strings.NewReplacer(
	"10.0.1.1", serverAddress, "10.0.1.2", secondAddress, "10.0.0.5", servicesAddress)

// commands returns the commands after a marker in a page of the manual.
func commands(t *testing.T, page, name string) string {
	t.Helper()
	return exampleAddresses.Replace(keywardtest.Script(keywardtest.Blocks(t, "../../docs/"+page, name, "sh")))
}

func scaleOut(t *testing.T, name string) string {
	t.Helper()
	return commands(t, scaleOutPage, name)
}

// TestLifecycle follows one installation through the manual's pages.
func TestLifecycle(t *testing.T) {
	needRoot(t, "logrotate", "haproxy", "curl", "/usr/lib/postgresql/15/bin/postgres")
	network := newSwitchedNetwork(t)

	original := newHost(t, network, "hostname original")
	setup := original.onTerminal(guide(t, "setup"))
	setup.answer("Continue?", "yes")
	paper := setup.writeDownPassphrase()
	setup.answer("from your paper", paper)
	setup.finish()

	app := newApplication(original, network, "/var/lib/keyward/endpoint.crt")
	app.decryptsAfter("setup")
	original.passNight("keyward-backup")
	app.decryptsAfter("the first night")
	original.sh(guide(t, "commands"))
	app.decryptsAfter("the root key rotation")

	offSite := original.output("tar -C / -c var/backups/keyward root/alice.env")
	original.stop()
	first := newHost(t, network, "hostname kms1"+resolveDatabase)
	first.feed(offSite, "tar -C / -x")
	restore := first.onTerminal(restoreGuide(t, "restore"))
	restore.answer("Recovery passphrase", paper)
	restore.answer("Continue?", "yes")
	restore.finish()
	app.decryptsAfter("the restore")

	services := startPostgres(t, network.attach(t, "services", servicesAddress))
	secondNetwork := network.attach(t, "second", secondAddress)
	second := newHost(t, secondNetwork, "hostname kms2"+resolveDatabase)
	moveToNodes(app, first, second, services)

	first.passNight("keyward-node-backup")
	second.sh("systemctl start keyward-node-backup")
	second.sh("keyward admin restore --check /var/backups/keyward --passphrase-file <(echo "+paper+")", "all verified")
	app.decryptsAfter("the second night")

	first.stop()
	app.awaitService()
	app.decryptsAfter("the shutdown of the first node")
	second.stop()
	first = first.bootAgain(network)
	second = second.bootAgain(secondNetwork)
	for _, node := range []host{first, second} {
		node.sh("keyward admin ready --hsms --wait 3m; systemctl is-active keyward-node-backup.timer")
		node.fails(3, "systemctl is-active keyward keyward-backup.timer")
	}
	first.awaitExport()
	app.awaitService()
	app.decryptsAfter("the reboot")

	first.sh(asAlice + encryptBoth)
	app.resolveTo(serverAddress)
	first.sh(scaleOut(t, "back-close"))
	second.sh(scaleOut(t, "back-stop"))
	first.sh(scaleOut(t, "back-stop"))
	first.confirm(scaleOut(t, "back-restore"))
	app.decryptsAfter("the return to a single host")
	first.sh(asAlice+decryptBoth, "secretsecret")
	first.awaitExport()
}

func moveToNodes(app application, first, second, services host) {
	t := app.t
	first.feed(services.output("cat db-ca.crt"), "cat >db-ca.crt")
	rehearsal := first.sh(scaleOut(t, "settings")+scaleOut(t, "rehearse"), "no synchronous standby")
	typist.WantSample(t, rehearsal, "../../docs/"+scaleOutPage, "rehearse")
	app.decryptsAfter("the rehearsal")

	standard := app.watch("standard.bin")
	hsm := app.watch("hsm.bin")
	move := first.confirm(scaleOut(t, "move"))
	typist.WantSample(t, move, "../../docs/"+scaleOutPage, "move")
	t.Logf("requests failed for %v in the standard key store, and for %v in HSMs", standard(), hsm())
	app.decryptsAfter("the move")

	// The hosts have no SSH server, so the remote command's output travels through a file.
	join := scaleOut(t, "join")
	remote := regexp.MustCompile(`ssh root@kms1 (.*?) \|`).FindStringSubmatch(join)[1]
	second.feed(first.output(remote), "cat >from-kms1")
	hsm = app.watch("hsm.bin")
	second.confirm("ssh() { cat from-kms1; }\n"+join, "1 active in this host's zone b")
	t.Logf("requests failed for %v while the second node joined", hsm())

	config := keywardtest.Blocks(t, "../../docs/operations/tls.md", "balancer-tcp", "haproxy")[0].Text
	config = strings.Replace(exampleAddresses.Replace(config), "bind :443", "bind :4766", 1)
	services.feed(first.output("cat /var/lib/keyward/endpoint.crt"), "cat >/etc/haproxy/keyward-ca.crt")
	services.feed([]byte(config), "cat >/etc/haproxy/haproxy.cfg; systemctl start haproxy")
	first.sh(scaleOut(t, "balancer"))
	app.resolveTo(servicesAddress)
	app.decryptsAfter("the switch to the load balancer")

	// Prometheus and a standby are missing.
	report := first.fails(3, scaleOut(t, "check"))
	for _, risk := range regexp.MustCompile(`\n +! (\w+)`).FindAllStringSubmatch(report, -1) {
		if risk[1] != "alerts" && risk[1] != "postgres" {
			t.Errorf("%s is at risk:\n%s", risk[1], report)
		}
	}
	first.sh(asAlice+"keyward admin hsm-hosts; keyward admin seal list", "kms2", "passphrase")
	first.sh("keyward admin trail deliver; keyward admin trail verify")
}

// newSwitchedNetwork is newNetwork with a bridge, to which more hosts can be attached.
func newSwitchedNetwork(t *testing.T) machines {
	t.Helper()
	network := newNetwork(t)
	run(t, exec.Command("ip", "netns", "exec", network.client, "sh", "-ec", `
		ip link add switch address 02:00:00:00:00:01 up type bridge
		ip address flush dev cable; ip link set cable master switch
		ip address add `+clientAddress+`/24 dev switch`))
	return network
}

// attach returns the network with a new namespace in place of the server's.
func (m machines) attach(t *testing.T, name, address string) machines {
	t.Helper()
	m.server += "-" + name
	run(t, exec.Command("ip", "netns", "add", m.server))
	t.Cleanup(func() { run(t, exec.Command("ip", "netns", "delete", m.server)) })

	run(t, exec.Command("sh", "-ec", `
		ip link add cable netns $0 type veth peer name $2 netns $1
		ip -n $1 link set $2 master switch up
		ip -n $0 address add $3/24 dev cable; ip -n $0 link set cable up; ip -n $0 link set lo up`,
		m.server, m.client, name, address))
	return m
}

// startPostgres boots a database server that requires TLS and a password.
func startPostgres(t *testing.T, network machines) host {
	t.Helper()
	h := host{machine: bootMachine(t, network, t.TempDir(), artefact(t, "*.deb"), "the machine is running")}
	h.sh(`data=/var/lib/postgresql/test; ` + asPostgres + `initdb --no-sync --auth=peer --encoding=UTF8 --pgdata=$data
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=db \
			-addext subjectAltName=DNS:db.example.com -keyout $data/server.key -out $data/server.crt
		chown postgres $data/server.*; cp $data/server.crt db-ca.crt
		printf '%s\n' ssl=on "listen_addresses='*'" >>$data/postgresql.conf
		echo hostssl all all samenet scram-sha-256 >>$data/pg_hba.conf
		` + startDatabase)

	create := h.onTerminal("export PGHOST=/tmp\n" + scaleOut(t, "database"))
	create.answer("Enter password", "PASSWORD")
	create.answer("Enter it again", "PASSWORD")
	create.finish()
	return h
}

// passNight runs the jobs of the nightly timers.
func (h host) passNight(backup string) {
	h.t.Helper()
	h.awaitExport()
	h.sh(`before=$(ls /var/backups/keyward | wc --lines)
		systemctl is-active ` + backup + `.timer; systemctl start ` + backup + `
		test "$(ls /var/backups/keyward | wc --lines)" = $((before + 1))
		logrotate --force /etc/logrotate.d/keyward
		ls /var/log/keyward/events.json.1`)
	h.awaitExport()
}

// awaitExport makes a request, and waits until the exporter has written its event.
func (h host) awaitExport() {
	h.t.Helper()
	h.sh(`export account=$(date +%s%N | cut -c2-13); keyward admin create-account --account $account
		timeout 60 sh -c 'until grep --quiet --no-messages $account /var/log/keyward/events.json; do sleep 0.2; done' ||
			{ journalctl --unit='keyward*events'; exit 1; }`)
}

func (h host) bootAgain(network machines) host {
	h.t.Helper()
	h.machine = bootMachine(h.t, network, filepath.Dir(h.files), artefact(h.t, "*.deb"), "the machine is running")
	return h
}

// confirm runs setup on a terminal, requires success and the texts, and returns the output.
func (h host) confirm(script string, texts ...string) string {
	h.t.Helper()
	setup := h.onTerminal(script)
	out := setup.answer("Continue?", "yes") + setup.finish()
	h.t.Log(out)
	keywardtest.WantTexts(h.t, out, texts...)
	return out
}

// output returns a script's standard output.
func (h host) output(script string) []byte { return must.Get(h.command(newShell + script).Output()) }

// feed runs a script with the given standard input.
func (h host) feed(input []byte, script string) {
	h.t.Helper()
	cmd := h.command(newShell + script)
	cmd.Stdin = bytes.NewReader(input)
	run(h.t, cmd)
}
