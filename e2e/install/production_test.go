//go:build long

package install

import (
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

const (
	asAlice = "source /root/alice.env\n"

	// readers stands in for Prometheus, and waits for the exporter. Its own call is an event, so that
	// line proves that it has read from the current process.
	readers = `
		curl --silent --fail --cacert /var/lib/keyward/endpoint.crt https://localhost:4766/metrics >/dev/null
		systemctl reset-failed keyward-events; systemctl stop keyward-events
		rm --force /var/log/keyward/events.json; systemctl start keyward-events
		timeout 60 sh -c 'until grep --quiet --no-messages ReadTrail /var/log/keyward/events.json; do sleep 0.1; done' ||
			{ journalctl --unit=keyward-events; exit 1; }`
)

// TestProduction types the production guide on a terminal, loses the host, and restores it on a host
// with another name and UID.
func TestProduction(t *testing.T) {
	network := newNetwork(t)
	first := newHost(t, network, "hostname first")

	setup := first.onTerminal(guide(t, "setup"))
	t.Log(setup.answer("Continue?", "yes"))
	setup.writeDownPassphrase()
	setup.answer("from your paper", "a slip of the pen")
	paper := setup.writeDownPassphrase()
	setup.answer("from your paper", paper)
	out := setup.finish()
	t.Log(out)
	keywardtest.WantTexts(t, out, "verified it with the recovery passphrase", "['kms.example.com:4766']")
	keywardtest.WantTexts(t, out, "AWS_DEFAULT_REGION='us-east-1'") // boto3 and version 1 of the AWS CLI need it
	if strings.Contains(out+first.sh("journalctl"), paper) {
		t.Error("the passphrase was printed or logged")
	}

	first.wantRisks("", "alerts")
	first.wantRisks(readers)
	first.unchanged(func() {
		again := first.onTerminal(guide(t, "setup"))
		again.answer("Continue?", "yes")
		again.finish()
	})

	client := newClient(first, network)
	client(encryptBoth)
	first.sh(guide(t, "commands") + "cp --archive /var/backups/keyward /root/backups")

	first.fails(1, "systemctl stop keyward; rm -r /var/lib/keyward; systemctl start keyward")
	first.fails(4, "test ! -e /var/lib/keyward/root.key; keyward doctor", "keyward setup --restore")
	first.fails(1, "keyward setup --yes", "keyward setup --restore")
	first.stop()

	second := newHost(t, network, "hostname second; adduser --system --group --uid 777 --no-create-home keyward")
	run(t, exec.Command("cp", "--archive", first.files+"/root/backups", "/proc/"+second.leader+"/root/root/"))
	second.sh("cp --archive backups/* /var/backups/keyward; umask 077; echo " + paper + " >paper")
	second.unchanged(func() {
		second.fails(1, "keyward setup --yes --restore /var/backups/keyward --passphrase-file paper", "has UID 777")
	})
	second.sh("chown -R keyward /var/backups/keyward")
	second.rejectBadRestores()

	restore := second.onTerminal(restoreGuide(t, "restore"))
	restore.answer("Recovery passphrase", paper)
	t.Log(restore.answer("Continue?", "yes"), restore.finish())
	keywardtest.WantTexts(t, client(decryptBoth), "secretsecret")
	second.wantRisks(readers)
	second.unchanged(func() {
		second.sh("keyward setup --yes --restore /var/backups/keyward --passphrase-file paper --admin alice")
	})
}

// rejectBadRestores needs a backup, and its passphrase in /root/paper.
func (h host) rejectBadRestores() {
	h.t.Helper()
	h.sh(`install -m 0644 "$(ls /var/backups/keyward/*.kwb | tail -1)" /srv/corrupted.kwb
		echo garbage | dd of=/srv/corrupted.kwb bs=1 seek=$(($(stat -c %s /srv/corrupted.kwb) / 2)) conv=notrunc`)

	h.unchanged(func() {
		h.t.Log(h.fails(1, "keyward setup --yes --restore /var/backups/keyward --passphrase-file <(echo another passphrase)",
			"wrong recovery passphrase", "Nothing was changed"))
		h.t.Log(h.fails(1, "keyward setup --yes --restore /srv/corrupted.kwb --passphrase-file paper",
			"verifying the backup", "corrupted.kwb", "Nothing was changed"))
	})
}

// TestProductionRisks undoes each point of the guide. The doctor must notice it.
func TestProductionRisks(t *testing.T) {
	h := newHost(t, newNetwork(t), "")
	h.sh(guide(t, "script") + readers)

	h.wantRisks("keyward admin backup --no-check --to /var/backups/keyward", "restore")
	h.wantRisks(asAlice+"keyward admin backup; keyward admin seal remove 2", "recovery")
	h.sh("keyward setup --yes", "added the recovery passphrase")
	h.wantRisks("cp -p /etc/keyward/seal.key /var/lib/keyward", "seal")
	h.sh("keyward setup --yes", "✓ old seal")

	const initialKey = asAlice + `aws iam update-access-key --user-name admin --access-key-id \
		"$(aws iam list-access-keys --user-name admin --query 'AccessKeyMetadata[0].AccessKeyId' --output text)" --status `
	h.wantRisks(initialKey+"Active", "access")
	h.sh(initialKey + "Inactive; echo KEYWARD_OPTIONS= >/etc/default/keyward")
	h.wantRisks("systemctl stop keyward-events; systemctl restart keyward", "TLS", "alerts", "events")

	// A purge removes the options files and disables the units.
	h.sh("dpkg --purge keyward; dpkg --install keyward_*.deb; keyward setup --yes")
	h.wantRisks(readers)
}

func TestProductionWithoutSystemd(t *testing.T) {
	h := newHost(t, newNetwork(t), "")
	h.sh(`runuser -u keyward -- bash -e <<'END'
cd ~; mkdir secrets; DATA=$PWD/data SECRETS=$PWD/secrets BACKUPS=/var/backups/keyward
coproc { exec `+guide(t, "manual-server")+` }
trap 'kill $!; wait' EXIT
read -r ready <&"${COPROC[0]}"
`+guide(t, "manual")+`keyward admin restore --check "$BACKUPS" --passphrase-file secrets/passphrase
END`, "all verified")
}
