//go:build long

package install

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// TestProduction types docs/operations/production.md into a machine with systemd. curl stands in for Prometheus, whose configuration the package
// conformance tries.
func TestProduction(t *testing.T) {
	needRoot(t, "apt", "dpkg", "systemd-nspawn", "adduser")
	needOverlay(t)
	server := bootMachine(t, connectMachines(t), t.TempDir(), artefact(t, "*.deb"), "the machine is running")
	page := func(name string) string {
		return "cd /root; unset TMPDIR\n" + keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/production.md", name, "sh"))
	}
	const (
		asAlice = "source /root/alice.env; export AWS_PAGER=\n"
		admin   = "runuser -u keyward -- keyward admin "
		sealed  = " --data /var/lib/keyward --seal-key /etc/keyward/seal.key"
		scrape  = "curl --silent --fail --cacert /var/lib/keyward/endpoint.crt https://localhost:4766/metrics >/dev/null\n"
		// A reader's own call is an event, so that line proves that this start of keyward was read.
		readers = scrape + `systemctl stop keyward-events; rm --force /var/log/keyward/events.json; systemctl start keyward-events
			timeout 60 sh -c 'until grep --quiet --no-messages ReadTrail /var/log/keyward/events.json; do sleep 0.1; done' ||
				{ journalctl --unit=keyward-events; exit 1; }` + "\n"
	)
	// doctor requires exactly these lines at risk.
	doctor := func(after, script string, atRisk ...string) {
		t.Helper()
		said := server.run(script + "\n" + page("check") + "echo $?")
		want := "\n0\n"
		if len(atRisk) > 0 {
			want = "\n3\n"
		}
		for _, line := range atRisk {
			keywardtest.WantTexts(t, said, "\n  ! "+line)
		}
		if !strings.HasSuffix(said, want) || strings.Count(said, "\n  ! ") != len(atRisk) {
			t.Fatalf("after %s, %v should be at risk:\n%s", after, atRisk, said)
		}
		t.Logf("after %s:\n%s", after, said)
	}
	green := func(after, script string) { t.Helper(); doctor(after, asAlice+script+"\nset +e") }
	undone := func(what, script string, atRisk ...string) {
		t.Helper()
		doctor(what, asAlice+script+"\nset +e", atRisk...)
	}

	server.run(page("start"))
	doctor("the start", "systemctl stop keyward-events; systemctl restart keyward; source /var/lib/keyward/env; set +e", "alerts", "spare", "nightly", "events", "people")
	server.run(page("backups"))
	keywardtest.WantTexts(t, server.run("exec </etc/keyward/backup-passphrase\n"+page("paper")), "all open")
	server.run(page("people"))
	green("the page", readers)

	undone("a backup without a check", admin+"backup --to /var/backups/keyward"+sealed, "restore")
	undone("the removal of the spare seal", "systemctl start keyward-backup; "+admin+"seal remove 2"+sealed, "spare")
	server.run(admin + "seal add --new-seal-passphrase-file /etc/keyward/backup-passphrase" + sealed)
	undone("a copy of the seal", "cp -p /etc/keyward/seal.key /var/lib/keyward", "seal")
	const firstKey = `aws iam update-access-key --user-name admin --access-key-id "$(aws iam list-access-keys --user-name admin --query 'AccessKeyMetadata[0].AccessKeyId' --output text)" --status `
	undone("the return of the first key", "rm /var/lib/keyward/seal.key; "+firstKey+"Active", "people")
	server.run(asAlice + firstKey + "Inactive; cp /etc/default/keyward /root/options; echo KEYWARD_OPTIONS=--dev >/etc/default/keyward")
	undone("a start for tests", "systemctl stop keyward-events; systemctl restart keyward; source /var/lib/keyward/env", "mode", "TLS", "alerts", "events")
	green("all repairs", "cp /root/options /etc/default/keyward; systemctl restart keyward; ! grep -q ACCESS_KEY /var/lib/keyward/env\n"+readers)

	const files = "FILE=/root/hsm.bin\n"
	server.run(asAlice + files + encrypt + `aws kms encrypt --key-id "$(aws kms create-key --query KeyMetadata.KeyId --output text)" --plaintext fileb://<(printf secret) \
		--query CiphertextBlob --output text | base64 -d >/root/ordinary.bin
		systemctl start keyward-backup; systemctl kill --signal=KILL keyward; systemctl stop keyward; rm -r /var/lib/keyward
		head -c 32 /dev/urandom >/etc/keyward/seal.key # as on a new machine`)
	server.run(page("restore") + "test ! -e /var/lib/keyward/seal.key")
	if got := server.run(asAlice + files + decrypt + "FILE=/root/ordinary.bin" + decrypt); got != "secretsecret" {
		t.Errorf("decrypted %q after the restore", got)
	}
	green("the restore", readers)
}
