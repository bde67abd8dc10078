//go:build long

package backup

import (
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// TestBackupWithExternalKeyStore checks and restores backups from before and after a rotation of the root key, while the proxy is stopped.
// Commands that know only clusters must not report the external key as lost.
func TestBackupWithExternalKeyStore(t *testing.T) {
	t.Parallel()
	p, dir := keywardtest.NewProxy(t), t.TempDir()
	p.InitDevice()
	p.Up()
	flags := append(p.Flags(), "--xks-timeout", "30s")
	i := keywardtest.Start(t, keywardtest.Options{Args: flags})
	key := p.CreateStoreWithKey(i, "payroll")
	exampletest.CreateKey(t, i)
	sealed := apitest.EncryptText(t, i, key.KeyId)
	p.Stop()
	prints := func(script string, parts ...string) {
		t.Helper()
		out := i.Shell(dir, "exec 2>&1; KEY="+*key.KeyId+"\n"+script, "")
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("%s\ndoes not print %q:\n%s", script, part, out)
			}
		}
	}

	prints(`restore() { keyward admin restore-keys --password-file "$KEYWARD_DATA/ExampleKeyStore/admin-password" --cluster $(keyward admin cluster-copies | grep -om1 'cluster-\w*') "$@"; }
(umask 077; echo the passphrase of these backups >passphrase)
keyward admin backup --to before.kwb --passphrase-file passphrase
restore
fails restore --key $KEY`, "No KMS key is missing key material.", "is not a KMS key in the key store on cluster")
	prints(`echo "keys: [{aliases: [alias/a], keyStore: xks.test}, {id: $KEY}]" >seed.yaml; fails keyward admin seed seed.yaml`,
		"xks.test is an external key store, whose keys cannot be in a seed file", *key.KeyId+" is in an external key store")
	prints(`keyward admin rotate-root-key
keyward admin backup --to after.kwb --passphrase-file passphrase`)
	change := backups{t: t, i: i}.change
	change(`UPDATE kms_key SET wrapped = substr(wrapped, 1, length(wrapped) - 1) WHERE id = ?`, key.KeyId)
	change(`UPDATE key_store SET password = substr(password, 1, length(password) - 1) WHERE id = ?`, key.CustomKeyStoreId)
	prints(`keyward admin backup --to damaged.kwb --passphrase-file passphrase || test $? = 75
fails keyward admin restore --check damaged.kwb --passphrase-file passphrase`,
		"its credential cannot be decrypted", *key.KeyId+": its key material is missing or corrupted", "2 keys: 1 verified, 1 broken.\n", "xks.test: 0 of 1 keys")
	i.Stop()

	for _, name := range []string{"before", "after"} {
		prints("keyward admin restore --check "+name+".kwb --passphrase-file passphrase", "2 keys: 1 verified, 1 in external key stores.\n",
			"xks.test: 1 of 1 keys are in the backup. They also require their external keys at https://xks.test, which were not checked.\n")
		prints("keyward admin restore "+name+".kwb --data "+name+" --passphrase-file passphrase", "the key store xks.test needs its proxy at https://xks.test")
		prints("keyward admin recover --data " + name)
	}
	p.Up()
	for _, name := range []string{"before", "after"} {
		restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, name), Args: flags})
		apitest.CheckDecrypts(t, restored, sealed)
		restored.Stop()
	}
}
