//go:build long

package install

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// TestGoBack follows the guide back to the last release, and forward again.
func TestGoBack(t *testing.T) {
	const decryptOld = "decrypts old; decrypts old-hsm\n"

	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.sh(scriptedSetup + keyFunctions + createOldKeys)
	h.followUpgradeGuide()
	h.sh("ls -t /var/backups/keyward/*.kwb | sed -n 1p >before")
	h.upgradeShell(decryptOld + changeKeys + "keyward admin rotate-root-key")

	t.Log("the older package refuses the newer data")
	h.upgradeShell(`apt install --yes --allow-downgrades ./keyward_*.deb || true
		exited() { is $server ExecMainStatus 1; }
		await exited
		fails keyward admin ready
		` + upgradePackage + decryptOld + "decrypts new; decrypts new-hsm; decrypts rotated")

	t.Log("going back")
	unattended := strings.NewReplacer(
		"keyward admin backup", "KEYWARD_SERVICE=keyward keyward admin backup",
		"BACKUP", "$(cat before) --yes --passphrase-file paper",
	)
	t.Log(h.sh(unattended.Replace(upgradeGuide(t, "go-back"))))
	h.sh("keyward version", keywardtest.LastRelease)
	h.upgradeShell(decryptOld + `fails decrypts new; fails decrypts rotated
		new_key between; new_hsm_key between-hsm
		systemctl start $nightly; systemctl is-active $continuous`)

	t.Log("the next upgrade")
	h.sh(upgradePackage)                                                    // the guide's doctor would report the failed decryptions
	h.upgradeShell(decryptOld + "echo | " + upgradeGuide(t, "return-keys")) // selects the generated password
	h.upgradeShell(`for key in new new-hsm; do kms EnableKey "$(jq '{KeyId}' $key.json)"; done
		for key in old old-hsm between between-hsm new new-hsm rotated; do decrypts $key; done
		keyward admin trail deliver; keyward admin trail verify`)
}
