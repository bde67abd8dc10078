//go:build long

package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

// TestFixOfInterruptedRepair finishes a password reset that an operator has left half done.
func TestFixOfInterruptedRepair(t *testing.T) {
	t.Parallel()
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)

	for _, test := range []struct {
		name        string
		script      string
		connections int
		resets      int
	}{
		{name: "nothing changed", connections: 1},
		{
			name: "only the cluster has the new password",
			script: `CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") \
  hsm_cli user change-password --username kmsuser --role crypto-user --password changedByHand1`,
			connections: 1,
			resets:      1,
		},
		{
			name:        "only KMS has the new password", // which nothing but a connection reveals
			script:      "aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password changedByHand2",
			connections: 2,
			resets:      1,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			exampleShell(t, i, t.TempDir(), `aws kms disconnect-custom-key-store --custom-key-store-id $STORE
keyward wait key-store ExampleKeyStore --state DISCONNECTED
`+test.script)

			shown, err := converse(t, i, map[string]string{doIt: "y", "Password of admin: ": ""}, "--fix")

			connections := strings.Count(shown, "Connecting the key store.")
			resets := strings.Count(shown, "Setting the kmsuser password.")
			if err != nil || connections != test.connections || resets != test.resets {
				t.Errorf("%v after %d connections and %d password resets:\n%s", err, connections, resets, shown)
			}
		})
	}
}

// TestLoginStaysInItsCluster runs the doctor with one cluster's admin password, often enough to
// lock the admin of any other cluster.
func TestLoginStaysInItsCluster(t *testing.T) {
	t.Parallel()
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	login := []string{"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:" + administrator(t, i)}

	for range hsmproto.MaxWrongPasswords {
		examine(t, i, login...)
	}

	cluster := *exampletest.StoreNamed(t, i, exampletest.OlderStore).CloudHsmClusterId
	locks := i.Shell("", "keyward cloudhsm-cli user list --cluster-id "+cluster+" | jq -r '.data.users[].locked' | uniq", "")
	if locks != "false\n" {
		t.Errorf("locked users in the older cluster:\n%s", locks)
	}
}

// TestAllHSMStorageLost pastes the repair of a cluster that only a backup can bring back.
func TestAllHSMStorageLost(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	dir := t.TempDir()
	exampleShell(t, i, dir, `umask 077; echo correct horse battery staple > paper
KEY=$(aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id $STORE --query KeyMetadata.KeyId --output text)
aws kms encrypt --key-id $KEY --plaintext fileb://paper --query CiphertextBlob --output text | base64 -d > cipher.bin
keyward admin backup --passphrase-file paper --to backup.kwb`)

	i.Stop()
	for _, storage := range must.Get(filepath.Glob(filepath.Join(i.Data, "hsms", "hsm-*"))) {
		must.Do(t, os.RemoveAll(storage))
	}
	i.Up()
	i.Await("both HSMs to be degraded", func() bool {
		return strings.Count(i.Shell(dir, "aws cloudhsmv2 describe-clusters", ""), "storage is gone") == 2
	})

	repair := i.Shell(dir, `{ keyward doctor --json || true; } | jq -r '.keyStores[0].repair[].command // empty'`, "")
	if first, _, _ := strings.Cut(repair, "\n"); !strings.Contains(first, "delete-hsm") {
		t.Fatalf("a new HSM cannot start while the lost ones exist, but the repair is:\n%s", repair)
	}
	must.Value(i.Paste(dir, "", repair))(t)

	i.Await("old data to decrypt", func() bool {
		_, err := i.Paste(dir, "", "aws kms decrypt --ciphertext-blob fileb://cipher.bin")
		return err == nil
	})
}
