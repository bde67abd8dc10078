//go:build long

package install

import (
	"strings"
	"testing"
)

func TestRestoreOverLiveInstallation(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), onlyNightly)
	h.sh(writePaper + unattendedSetup + kmsFunctions + `
		sed -i 's/--keep 14/--keep 1/' /etc/default/keyward-backup
		new_key saved; new_key rotated
		systemctl start keyward-backup
		sleep 1 # A backup's date is rounded. In doubt, the undo counts a key of that second as deleted.

		new_key standard; new_hsm_key hsm; rotate rotated`)

	h.unchanged(func() {
		declined := h.onTerminal("fails keyward setup --restore /var/backups/keyward --passphrase-file paper")
		t.Log(declined.answer("Continue?", "no"), declined.finish())
	})

	t.Log(h.sh(kmsFunctions + unattendedSetup + ` --restore /var/backups/keyward | tee output
		decrypts saved
		id=$(jq -er .KeyId saved.json); fails grep -F "$id" output
		for key in standard hsm rotated; do
			id=$(jq -er .KeyId $key.json); grep -qF "$id" output
			fails decrypts $key 2>/dev/null
		done`))

	h.sh(kmsFunctions + `
		undo=$(grep -x '  keyward setup --restore .*' output)
		$undo --yes --passphrase-file paper
		for key in saved standard hsm rotated; do decrypts $key; done`)

	// A stopped installation gets no last backup.
	undo := strings.ReplaceAll(restoreGuide(t, "undo"), "TIME", "*")
	h.sh(kmsFunctions + `new_key unsaved; systemctl stop keyward; rm -r /var/lib/keyward.replaced-*
		` + unattendedSetup + ` --restore "$(ls -t /var/backups/keyward/*.kwb | sed -n 1p)"
		` + undo + undo + "decrypts unsaved") // repeating it changes nothing
}

// TestRestoreOfImperfectBackups restores the newest keys from an incomplete file whose events are
// corrupted too.
func TestRestoreOfImperfectBackups(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), onlyNightly)
	h.sh(writePaper + unattendedSetup + kmsFunctions + `
		sed -i 's/--keep 14/--keep 1/' /etc/default/keyward-backup
		complete=$(ls /var/backups/keyward/*)
		new_key standard; new_hsm_key hsm

		chown root /var/lib/keyward/ExampleKeyStore/admin-password /etc/keyward/backup-passphrase
		install -d -m 0700 /var/lib/keyward/hsm-audit
		systemctl start keyward-backup || true
		test "$(systemctl show --property=ExecMainStatus --value keyward-backup)" = 75
		test -e "$complete"

		newest=$(ls -t /var/backups/keyward/* | sed -n 1p)
		keyward admin restore --check --json "$newest" --passphrase-file paper >report || test $? = 75
		jq -e '.open == 2 and (.omitted | length) == 3' report

		truncate --size=-1 "$newest"
		systemctl stop keyward-events keyward
		rm -r /var/lib/keyward /etc/keyward/backup-passphrase`)

	const restore = unattendedSetup + " --restore /var/backups/keyward"
	h.unchanged(func() { h.fails(1, restore, "--without-events") })
	t.Log(h.sh(restore + " --without-events" + kmsFunctions + "decrypts standard; decrypts hsm"))
}
