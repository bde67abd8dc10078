//go:build long

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/systemd"
)

// jobFunctions are for scripts in which $server is the name of the server's unit.
const jobFunctions = `
nightly=$server-backup continuous=$server-continuous-backup events=$server-events
trap 'journalctl --lines=40 --unit="keyward*" >&2' ERR

property() { systemctl show --value --property="$2" "$1"; }
is() { test "$(property "$1" "$2")" = "$3"; }
differs() { local value; value=$(property "$1" "$2"); test "$value" != "$3"; }
await() {
	local deadline=$((SECONDS + 120))
	while ((SECONDS < deadline)); do "$@" && return; sleep 0.2; done
	echo "timed out: $*" >&2; return 1
}
`

// prepareJobs shortens the pauses between retries, and lifts the rate limit of the nightly job.
const prepareJobs = `
install -D -m 0400 -o keyward paper /etc/keyward/backup-passphrase
for unit in $server $continuous $events; do
	printf '[Service]\nRestartSec=500ms\n' |
		install -D /dev/stdin /etc/systemd/system/$unit.service.d/retry.conf
done
printf '[Unit]\nStartLimitIntervalSec=0\n' |
	install -D /dev/stdin /etc/systemd/system/$nightly.service.d/limit.conf
systemctl daemon-reload
systemctl enable --now $server
`

// serverKind describes how to install one kind of server.
type serverKind struct {
	unit      string
	install   string // a script
	variables string // the file with KEYWARD_SEAL_OPTIONS
	flags     string // select the installation and its seal
}

var serverKinds = []serverKind{
	{
		unit:      "keyward",
		install:   "echo KEYWARD_OPTIONS=--empty >/etc/default/keyward",
		variables: "/etc/keyward/seal-options",
		flags:     "--data /var/lib/keyward",
	},
	{
		unit: "keyward-node",
		install: createDatabase + `
			install -D -m 0640 -g keyward -t /etc/keyward seal.key tls.crt tls.key
			echo "KEYWARD_DATABASE=$KEYWARD_DATABASE" >/etc/keyward/node`,
		variables: "/etc/keyward/node",
		flags: "--database postgres://postgres@127.0.0.1/keyward " +
			"--seal-key /etc/keyward/seal.key",
	},
}

// start boots a host with a running server, and returns a function that runs scripts on the host.
func (k serverKind) start(t *testing.T) (host, func(script string)) {
	t.Helper()
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")

	h := newUnpackagedHost(t, newNetwork(t))
	sh := func(script string) {
		t.Helper()
		h.sh("set -E; server=" + k.unit + jobFunctions + script)
	}

	sh(writePaper + k.install + prepareJobs)
	return h, sh
}

// countLogins makes the services call the token through OpenSC's spy, which logs each result.
const countLogins = `
cd / # the service's user cannot enter /root
uri=$(sed "s,/usr/lib/softhsm/libsofthsm2.so,$spy," <<<'` + deviceURI + `')
install -o keyward /dev/null /var/lib/keyward/tokens/calls
export PKCS11SPY=/usr/lib/softhsm/libsofthsm2.so PKCS11SPY_OUTPUT=/var/lib/keyward/tokens/calls
` + withToken + `keyward admin seal add $flags --new-seal "$uri"

env | grep ^PKCS11SPY >>$variables
echo SOFTHSM2_CONF=/etc/keyward/softhsm2.conf >>$variables
echo "KEYWARD_SEAL_OPTIONS=\"--seal $uri\"" >>$variables
rm -f /etc/keyward/seal.key /var/lib/keyward/seal.key

printf '[Service]\nReadWritePaths=/var/lib/keyward/tokens\n' \
	>/etc/systemd/system/$events.service.d/token.conf
systemctl daemon-reload
systemctl restart $server
systemctl enable --now $continuous $events
`

// requireOneLogin gives each job the chance to try the PIN, and then resets the count.
const requireOneLogin = `
is $server ExecMainStatus 77
fails systemctl start $nightly
systemctl reset-failed $server

logins() { grep --count CKR_PIN_INCORRECT /var/lib/keyward/tokens/calls; }
has_tried() { (($(logins) > 1 || $(property $1 NRestarts) > $2 + 1)); }
for unit in $continuous $events; do await has_tried $unit "$(property $unit NRestarts)"; done

test "$(logins)" = 1 || { echo "$(logins) failed logins"; false; }
: >/var/lib/keyward/tokens/calls
`

// requireWorkingJobs waits until the continuous job and the exporter have written something new.
const requireWorkingJobs = `
await is $continuous SubState running
await is $events SubState running

await compgen -G '/var/backups/keyward/continuous/*.kwb'
rm /var/backups/keyward/continuous/*.kwb

size=$(stat --format=%s /var/log/keyward/events.json)
systemctl start $nightly
has_grown() { (($(stat --format=%s /var/log/keyward/events.json) > size)); }
await has_grown
`

func TestJobsDoNotRepeatAWrongPIN(t *testing.T) {
	spies := must.Get(filepath.Glob("/usr/lib/*/pkcs11-spy.so"))
	if len(spies) == 0 {
		t.Skip("pkcs11-spy.so is not installed: apt-get install opensc")
	}
	needRoot(t, "softhsm2-util")

	// The build adds the preloaded AWS CLI to PATH, which would run outside the hosts' namespaces.
	path := os.Getenv("PATH")
	device := keywardtest.BinaryWithDevice(t) + "-device"
	must.Do(t, os.Setenv("PATH", path))

	for _, kind := range serverKinds {
		t.Run(kind.unit, func(t *testing.T) {
			h, sh := kind.start(t)
			run(t, exec.Command("cp", device, "/proc/"+h.leader+"/root/usr/bin/keyward-device"))

			sh("spy=" + spies[0] + " variables=" + kind.variables + " flags='" + kind.flags + "'\n" +
				createToken + countLogins + requireWorkingJobs)

			t.Log("a server that cannot vouch for the PIN")
			sh(`check() { keyward check-restart $(property $server Id) 2>warnings; }
				check; fails grep . warnings

				pid=$(property $server MainPID)
				kill -STOP $pid; check; kill -CONT $pid
				test -s warnings`)

			t.Log("upgrades of a running server")
			sh("sh files/prerm upgrade; sh files/postinst configure 0.8.0" + requireWorkingJobs)
			sh(`pid=$(property $server MainPID)
				sh files/prerm upgrade; echo wrong-pin >/etc/keyward/pin
				fails sh files/postinst configure 0.8.0
				is $server MainPID $pid; is $continuous ActiveState inactive
				fails grep CKR_PIN_INCORRECT /var/lib/keyward/tokens/calls`)

			t.Log("a restart")
			sh("echo wrong-pin >/etc/keyward/pin; fails systemctl restart $server" + requireOneLogin)

			t.Log("the units that a boot starts")
			sh("systemctl stop $server $events; fails systemctl start $server $events" +
				requireOneLogin)

			t.Log("an upgrade")
			sh("sh files/prerm upgrade; sh files/postinst configure 0.8.0" + requireOneLogin)

			t.Log("the correct PIN")
			sh("echo right-pin >/etc/keyward/pin; systemctl start $server" + requireWorkingJobs)

			t.Log("a crash, after which the server fails for a while")
			sh(`mv /etc/keyward/pin .; systemctl kill --signal=KILL $server
				restarted_twice() { (($(property $server NRestarts) > 1)); }
				await restarted_twice
				differs $continuous SubState running
				rm -f /var/backups/keyward/continuous/*.kwb
				cp --preserve pin /etc/keyward/pin.new; mv /etc/keyward/pin{.new,}` +
				requireWorkingJobs)

			t.Log("a masked job")
			sh("systemctl mask --now $continuous $events; systemctl restart $server")
		})
	}
}

// mountOnDemand mounts /srv/storage at $dir only while a unit requires it.
const mountOnDemand = `
mount=$(systemd-escape --path --suffix=mount "$dir")
rm -rf /srv/storage; install -d -o keyward -m 0700 /srv/storage "$dir"
printf '%s\n' [Unit] StopWhenUnneeded=yes StartLimitIntervalSec=0 \
	[Mount] What=/srv/storage "Where=$dir" Options=bind >"/etc/systemd/system/$mount"
systemctl daemon-reload
`

const requireHeldMount = `
released() {
	await is "$mount" ActiveState inactive
	ls -A "$dir" | fails grep .
}

systemctl start $nightly
ls /srv/storage/*.kwb
released

systemctl start $continuous
await compgen -G '/srv/storage/continuous/*.kwb'
systemctl start $nightly # its end must not release the mount of the other job
is "$mount" ActiveState active
systemctl stop $continuous
released

# A backup that fails releases the mount too.
mv /etc/keyward/backup-passphrase .
fails systemctl start $nightly
mv backup-passphrase /etc/keyward
released

# Without the storage, the backup fails and the server is unaffected.
sed -i 's/^Options=.*/Type=no-such-type/' "/etc/systemd/system/$mount"; systemctl daemon-reload
fails systemctl start $nightly
is $nightly ActiveState failed
ls -A "$dir" | fails grep .
systemctl restart $server
`

func TestJobsHoldTheirMount(t *testing.T) {
	// These are the variables that "keyward setup --backup-to" has written since 0.8.0.
	const chosen = "/mnt/my backups"
	destination := systemd.SetVariable("", "KEYWARD_BACKUP_MOUNT",
		systemd.JoinWords([]string{chosen}))
	destination = systemd.SetVariable(destination, "KEYWARD_BACKUP_DESTINATION",
		systemd.JoinWords([]string{"--to", chosen}))

	for _, kind := range serverKinds {
		t.Run(kind.unit, func(t *testing.T) {
			_, sh := kind.start(t)
			sh("dir=/var/backups/keyward; umount $dir" + mountOnDemand + requireHeldMount)

			// The mount of the default directory is still broken.
			sh("cat >/etc/keyward/backup-destination <<'END'\n" + strings.TrimSpace(destination) +
				"\nEND\ndir='" + chosen + "'" + mountOnDemand + requireHeldMount)
		})
	}
}
