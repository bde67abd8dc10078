//go:build long

package install

import (
	"os"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

// original runs an installation beside the host's service. back_up prints the new file.
const original = kmsFunctions + `
original() { runuser -u keyward -- env -C /srv keyward "$@" --data /srv/original; }
back_up() { original admin backup --passphrase-file /srv/paper "$@"; }
add_key() { echo "keys: [{aliases: [alias/$1]}]" >/srv/seed.yaml; original admin seed /srv/seed.yaml >&2; }
has_key() { kms DescribeKey "{\"KeyId\": \"alias/$1\"}" >/dev/null; }
`

const startOriginal = writePaper + original + `
install -d -m 0700 -o keyward /srv/original /srv/backups
install -m 0400 -o keyward paper /srv/paper
printf '%s\n' 'listen: 127.0.0.1:4766' 'tls-self-signed: true' >host.yaml
systemd-run --uid=keyward keyward up --empty --data /srv/original --listen 127.0.0.1:4770
timeout 120 sh -c 'until keyward admin ready --data /srv/original 2>/dev/null; do sleep 0.2; done'
`

const restoreFrom = unattendedSetup + " --config host.yaml --restore "

// printedCommand returns the last indented line of an output that contains a command.
func printedCommand(t *testing.T, output, command string) (found string) {
	t.Helper()

	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, "  ") && strings.Contains(line, command) {
			found = strings.TrimSpace(line)
		}
	}
	if found == "" {
		t.Fatalf("%q was not printed:\n%s", command, output)
	}
	return found
}

// result returns the last paragraph of setup's output.
func result(output string) string { return output[strings.LastIndex(output, "\n\n")+1:] }

func TestRestoreAfterRehearsal(t *testing.T) {
	h := newUnpackagedHost(t, newNetwork(t))
	h.sh(startOriginal)
	backUp := func(script string) string {
		t.Helper()
		return strings.TrimSpace(h.sh(original + "{ " + script + "; } 2>/dev/null"))
	}

	backUp("back_up --to /srv/backups")
	rehearsed := backUp("add_key first; back_up --to /srv/backups")

	rehearsal := h.onTerminal("keyward setup --config host.yaml --restore /srv/backups")
	rehearsal.answer("Recovery passphrase", "short")
	rehearsal.answer("Recovery passphrase", "a mistyped passphrase")
	rehearsal.answer("Recovery passphrase", "words on  paper")
	rehearsal.answer("Continue?", "yes")
	out := strings.ReplaceAll(rehearsal.finish(), "\r", "")
	t.Log(out)
	keywardtest.WantTexts(t, result(out), rehearsed)

	// Neither the host's own backups nor the expiry of the restored one are a reason to fail.
	h.sh("keyward admin backup --check --to /srv/backups --passphrase-file /srv/paper >own")
	h.unchanged(func() { t.Log(h.sh(restoreFrom + "/srv/backups")) })
	h.sh("rm " + rehearsed + " $(grep ^/ own)")
	h.unchanged(func() { h.sh(restoreFrom + "/srv/backups") })

	newer := backUp("add_key second; back_up --to /srv/backups")
	h.unchanged(func() { out = h.fails(1, restoreFrom+"/srv/backups", newer) })
	t.Log(out)
	h.sh(original + printedCommand(t, out, "--restore") + " --yes; has_key second")

	// This file requires another passphrase, so setup cannot tell what it contains.
	locked := backUp(`original admin rotate-root-key >&2
		echo another passphrase | install -m 0400 -o keyward /dev/stdin /srv/other
		original admin backup --to /srv/backups --passphrase-file /srv/other`)
	h.unchanged(func() { h.fails(1, restoreFrom+"/srv/backups", locked) })
}

func TestRepeatedRestoreOfFile(t *testing.T) {
	h := newUnpackagedHost(t, newNetwork(t))
	h.sh(startOriginal + `back_up --to /srv/backups/old.kwb
		sleep 1 # A backup's date is rounded. In doubt, a restore counts a key of that second as deleted.
		add_key first; back_up --to /srv/backups/nightly.kwb`)

	// The operator may choose an older file, and repeat that command.
	const restoreOld = restoreFrom + "/srv/backups/old.kwb"
	h.killAfterEachStep(restoreOld)
	h.unchanged(func() { keywardtest.WantTexts(t, result(h.sh(restoreOld)), "nightly.kwb") })
	h.unchanged(func() { h.fails(1, restoreFrom+"/srv/backups", "nightly.kwb") })

	const restoreNightly = restoreFrom + "/srv/backups/nightly.kwb"
	h.sh(restoreNightly)

	// A newer backup has taken the place of the restored one.
	var out string
	h.sh(original + "add_key second; back_up --to /srv/backups/nightly.kwb")
	h.unchanged(func() { out = h.fails(1, restoreNightly) })
	t.Log(out)
	h.sh(original + printedCommand(t, out, "--restore") + " --yes; has_key second")
}

func TestRestoreWithReadOnlyAccess(t *testing.T) {
	const hasNoBackupJob = `
		for unit in keyward-backup.timer keyward-continuous-backup; do
			fails systemctl is-active --quiet $unit
		done`
	const hasBackupJobs = `
		systemctl is-active keyward-backup.timer
		systemctl is-active keyward-continuous-backup`

	t.Run("directory", func(t *testing.T) {
		h := newUnpackagedHost(t, newNetwork(t))
		h.sh(startOriginal + `add_key first; back_up --to /var/backups/keyward
			mount -o remount,ro /var/backups/keyward`)

		const restore = restoreFrom + "/var/backups/keyward"
		h.unchanged(func() { h.fails(1, restore+" --backup-to /var/backups/keyward") })

		out := h.sh(original + restore + "; has_key first" + hasNoBackupJob)
		t.Log(out)
		h.unchanged(func() { h.sh(restore) })

		start := printedCommand(t, result(out), "--backup-to DIR")
		h.sh("mount -o remount,rw /var/backups/keyward\n" +
			strings.Replace(start, "DIR", "/var/backups/keyward --yes", 1) + hasBackupJobs)
	})

	t.Run("bucket", func(t *testing.T) {
		network := newNetwork(t)
		h := newUnpackagedHost(t, network)
		config := string(must.Get(os.ReadFile(s3test.StartIn(t, network.server).ConfigFile)))
		h.sh(startOriginal + `umount /var/backups/keyward
			echo '` + config + `' | install -m 0400 -o keyward /dev/stdin /srv/s3.env
			(umask 077; sed s/writer/reader/ /srv/s3.env >read-only.env)
			add_key first; back_up --to s3://backups/keyward --s3-config /srv/s3.env`)

		const restore = restoreFrom + "s3://backups/keyward --s3-config read-only.env"
		out := h.sh(original + restore + "; has_key first; test ! -e /etc/keyward/backup-s3" + hasNoBackupJob)
		t.Log(out)
		h.unchanged(func() { h.sh(restore) })

		start := printedCommand(t, result(out), "--s3-config FILE")
		h.sh(strings.Replace(start, "FILE", "/srv/s3.env --yes", 1) + hasBackupJobs)
		h.unchanged(func() { h.sh(restore) }) // the bucket now has the host's own backups
	})
}
