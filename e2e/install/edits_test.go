//go:build long

package install

import "testing"

// TestSetupOnAnEditedHost covers hosts that differ from the production guide.
func TestSetupOnAnEditedHost(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), "")
	h.sh(writePaper + "echo KEYWARD_OPTIONS=--empty >/etc/default/keyward; systemctl enable --now keyward")

	// Nightly backups must not depend on secrets in the data directory.
	const editBackups = "; sed -i.orig \"$edit\" /etc/default/keyward-backup; "
	const undo = "mv /etc/default/keyward-backup{.orig,}; "
	h.fails(1, "edit='s,--keep,--seal-key /var/lib/keyward/seal.key &,'"+editBackups+scriptedSetup,
		"keyward-backup would override the new seal", "Nothing was changed")
	h.fails(1, undo+"edit=s,/etc/keyward,/var/lib/keyward,"+editBackups+scriptedSetup,
		"is in the data directory", "Nothing was changed")
	h.sh(undo + scriptedSetup)

	// A plain "keyward setup" repairs neither a reactivated key nor TLS that the operator has removed.
	const updateKey = "aws iam update-access-key"
	h.fails(3, asAlice+updateKey+` --user-name admin --status Active --access-key-id \
		"$(aws iam list-access-keys --user-name admin --query 'AccessKeyMetadata[0].AccessKeyId' --output text)"
		`+newShell+"keyward doctor --production", "Load your own credentials", updateKey)

	h.sh("sed -i '/^tls-/d; /^listen/d' /etc/keyward/keyward.yaml; "+scriptedSetup, "--name has no effect")
	h.sh(`repair=$(keyward doctor --production | grep -o -m1 'keyward setup.*') || true
		eval "$repair --yes"; grep ENDPOINT_URL= /var/lib/keyward/env`, "https://")

	// The backup is in /root, and has another passphrase than the nightly ones.
	const restore = "keyward setup --yes --passphrase-file other --restore "
	h.sh("umask 077; echo another passphrase >other; keyward admin backup --to here.kwb --passphrase-file other")
	h.fails(1, restore+".", "specify one of its files")
	h.sh(restore+"here.kwb", "restored /root/here.kwb", "replaces the different one")
	h.unchanged(func() {
		h.sh(restore+"here.kwb", "NOT restored again")
		h.fails(1, "mv here.kwb /srv; "+restore+"here.kwb", "already restored")
	})
	if left := h.sh("find /run /var/tmp -name 'keyward-shared-*'"); left != "" {
		t.Errorf("temporary copies remain:\n%s", left)
	}
}
