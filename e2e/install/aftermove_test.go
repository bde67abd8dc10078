//go:build long

package install

import "testing"

// TestAfterMove makes an operator's likely mistakes on a host that has become a node.
func TestAfterMove(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	h := newQuickHost(t, newNetwork(t), "hostname kms1")
	h.sh(createDatabase + writeNodeConfig + writePaper)
	h.sh(scriptedSetup)
	h.sh(setUpNode)

	// Scripts and credential files still contain the data directory.
	h.sh("keyward admin seal list --data /var/lib/keyward", "passphrase")
	h.sh("keyward admin backup --data /var/lib/keyward --to /var/backups/keyward/early.kwb")
	h.fails(1, asAlice+"unset P11_KIT_SERVER_ADDRESS; KEYWARD_PKCS11_MODULE=p11-kit-client.so keyward pkcs11 check",
		"next: export ")
	h.sh(asAlice + "aws kms create-key --query KeyMetadata.KeyId --output text >newest")

	// A node that root runs in the foreground must leave no files that the service cannot open.
	h.sh(scaleOut(t, "back-stop"))
	h.sh(`keyward serve --config /etc/keyward/node.yaml --database postgres://postgres@127.0.0.1/keyward \
			--seal-key /etc/keyward/seal.key --endpoint-dir /var/lib/keyward --drain 0s >announced &
		timeout 120 sh -c 'until test -s announced; do sleep 0.2; done'
		kill $!; wait $!`)
	h.fails(1, "find /var/lib/keyward -name 'replaced-*' -prune -o -user root -print | grep .")

	const restore = "keyward setup --yes --passphrase-file paper --restore /var/backups/keyward/"
	h.fails(1, restore+"early.kwb", "still open", "Nothing was changed")

	h.sh("keyward setup --node --yes\n" + scaleOut(t, "back-close") + scaleOut(t, "back-stop"))
	h.fails(1, restore+"early.kwb", "not the final backup", "Nothing was changed")

	h.sh(restore + "back.kwb")
	h.sh(asAlice+"aws kms describe-key --key-id $(cat newest)", "Enabled")
}
