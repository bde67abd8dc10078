//go:build long

package install

import "testing"

// TestSetupStopsAtRevokedAccess disables a key after the newest backup, so only the replaced data shows it.
func TestSetupStopsAtRevokedAccess(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), onlyNightly)
	h.sh(writePaper + unattendedSetup + kmsFunctions + `
		new_key revoked
		systemctl start keyward-backup
		kms DisableKey "$(jq '{KeyId}' revoked.json)"`)

	const restore = unattendedSetup + " --restore /var/backups/keyward"
	h.unchanged(func() {
		t.Log(h.fails(1, restore, "--allow-revoked-access"))

		declined := h.onTerminal("fails keyward setup --restore /var/backups/keyward --passphrase-file paper")
		t.Log(declined.answer("Restore anyway", "no"), declined.finish())
	})

	t.Log(h.sh(restore + " --allow-revoked-access | tee output" + kmsFunctions + `
		id=$(jq -er .KeyId revoked.json); grep -F "$id" output
		decrypts revoked`))
	h.unchanged(func() { h.sh(restore) }) // a repetition restores nothing
}
