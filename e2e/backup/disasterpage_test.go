//go:build long

package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/typist"
)

// TestDisasterRecoveryPage follows docs/troubleshooting/disaster-recovery.md and docs/operations/seals.md after each loss that needs only `keyward up`.
func TestDisasterRecoveryPage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "keyward-data")
	i := keywardtest.Start(t, keywardtest.Options{Data: data})
	cluster := exampletest.Cluster(t, i)
	l, hsm := exampletest.NewTerminal(t, i, dir), cluster.Hsms[0]
	key := l.Describe(exampletest.CreateKey(t, i))
	sealed := apitest.EncryptText(t, i, key.KeyId)
	l.Run(`umask 077; echo correct horse battery staple >backup-passphrase; echo written down on paper >paper.txt
keyward admin seal add --new-seal-passphrase-file paper.txt
keyward admin backup --to backup.kwb --passphrase-file backup-passphrase`)
	login := l.Run(`echo "export CLOUDHSM_ROLE=admin CLOUDHSM_PIN='admin:$(cat keyward-data/ExampleKeyStore/admin-password)'"`)
	values := strings.NewReplacer("CLUSTER-ID", l.ClusterID, "HSM-ID", *hsm.HsmId, "ZONE", *hsm.AvailabilityZone, "/mnt/backups", "backup.kwb")
	follow := func(page, name string) {
		t.Helper()
		l.Run(login + values.Replace(keywardtest.Script(keywardtest.Blocks(t, "../../docs/"+page, name, "sh"))))
	}
	lose := func(name string) {
		t.Helper()
		l.Stop()
		if err := os.Rename(filepath.Join(data, name), filepath.Join(t.TempDir(), "lost")); err != nil {
			t.Fatal(err)
		}
	}
	start := func(args ...string) {
		t.Helper()
		l.Installation = keywardtest.Start(t, keywardtest.Options{Data: data, Args: args})
		l.Await("the key to decrypt", func() bool {
			_, err := l.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed})
			return err == nil
		})
	}

	l.DeleteMaterial(key)
	follow("troubleshooting/key-material.md", "restore")
	apitest.CheckDecrypts(t, i, sealed)

	lose("hsms/" + *hsm.HsmId)
	start()
	l.Await("the HSM to be DEGRADED", func() bool {
		return slices.ContainsFunc(exampletest.Cluster(t, l.Installation).Hsms, func(h types.Hsm) bool { return h.State == types.HsmStateDegraded })
	})
	follow("troubleshooting/disaster-recovery.md", "hsm")
	l.Await("two active HSMs", func() bool { return exampletest.ActiveHSMs(exampletest.Cluster(t, l.Installation)) == 2 })

	lose("seal.key")
	start("--seal-passphrase-file", filepath.Join(dir, "paper.txt"))
	follow("operations/seals.md", "seal")

	l.Stop()
	start("--seal-key", filepath.Join(dir, "new.key"))
	lose(".")
	follow("operations/restore.md", "installation")
	start()
	l.Expect("gzip -dc keyward-data/hsm-audit/*.log.gz", "CN_CREATE_USER")
}

// TestKeyRepairPage follows the manual's repair of a corrupted key.
func TestKeyRepairPage(t *testing.T) {
	t.Parallel()
	const page = "../../docs/troubleshooting/corruption.md"

	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	key := apitest.CreateKey(t, i)
	ciphertext := apitest.EncryptText(t, i, key)
	i.Shell(dir, `umask 077; cat >passphrase
		keyward admin backup --to backup.kwb --passphrase-file passphrase`, "a long enough passphrase\n")

	i.Stop()
	backups{t: t, i: i}.change(`UPDATE kms_key SET policy = substr(policy, 2) WHERE id = ?`, key)
	i.Up()

	repair := keywardtest.Script(keywardtest.Blocks(t, page, "repair-key", "sh"))
	output := i.Shell(dir, strings.ReplaceAll(repair, "KEY-ID", *key), "")
	typist.WantSample(t, output, page, "repair-key")

	must.Get(i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext}))
}
