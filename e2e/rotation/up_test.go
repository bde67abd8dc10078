//go:build long

package rotation

import (
	"database/sql"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
)

// TestAfterATheft follows docs/troubleshooting/key-compromise.md in an installation with a key store, after root.key and seal.key were stolen.
func TestAfterATheft(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	i := keywardtest.Start(t, keywardtest.Options{Data: data})
	page := func(name string) string {
		return keywardtest.Script(keywardtest.Blocks(t, "../../docs/troubleshooting/key-compromise.md", name, "sh"))
	}
	key := createKey(t, i)
	boxes := [][]byte{encrypt(t, i, key)}
	must.Get(i.KMS().RotateKeyOnDemand(t.Context(), &kms.RotateKeyOnDemandInput{KeyId: key}))
	i.Await("the key's second material", func() bool {
		return must.Get(i.KMS().GetKeyRotationStatus(t.Context(), &kms.GetKeyRotationStatusInput{KeyId: key})).OnDemandRotationStartDate == nil
	})
	store := must.Get(i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})).CustomKeyStores[0].CustomKeyStoreId
	inStore := must.Get(i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{CustomKeyStoreId: store, Origin: "AWS_CLOUDHSM"})).KeyMetadata
	boxes = append(boxes, encrypt(t, i, key), encrypt(t, i, inStore.KeyId))
	grant := must.Get(i.KMS().CreateGrant(t.Context(), &kms.CreateGrantInput{
		KeyId: key, GranteePrincipal: new("arn:aws:iam::111122223333:root"), Operations: []types.GrantOperation{"Decrypt"},
	}))
	decrypts := func(i *keywardtest.Installation) {
		t.Helper()
		for _, box := range boxes {
			i.Await("a ciphertext to decrypt", func() bool {
				out, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box, GrantTokens: []string{*grant.GrantToken}})
				return err == nil && string(out.Plaintext) == "text"
			})
		}
	}
	stolen := must.Get(rootkey.Open(filepath.Join(data, "root.key"), rootkey.KeyFile(filepath.Join(data, "seal.key"))))
	i.Shell(dir, `umask 077; echo correct horse battery staple >paper; mkdir backups
aws sts get-session-token >/dev/null
keyward admin seal add --new-seal-passphrase-file paper
keyward admin backup --to old.kwb
keyward admin backup --to backups
`+page("new-seal")+`
keyward admin seal remove 1 --seal-key new.key --yes
fails keyward admin rotate-root-key 2>refused
grep -q 'not changed: the seal with which this process started was removed' refused`, "")
	i.Stop()
	oldShares := must.Get(sqlite.ReadSetting(t.Context(), filepath.Join(data, "keyward.db"), "cloudhsm/manufacturer share"))
	options := keywardtest.Options{Data: data, Args: []string{"--seal-key", filepath.Join(dir, "new.key")}}
	i = keywardtest.Start(t, options)

	stop := load(t, i)
	out := i.Shell(dir, page("rotate"), "")
	if want := "rotated the root key to secret 3, for the seals 2 (passphrase), 3 (key file)\nnot tested: 2 (passphrase);"; !strings.HasPrefix(out, want) {
		t.Errorf("%s, want %s", out, want)
	}
	// More rotations run beside each other, a backup and a change of the seals.
	i.Shell(dir, `keyward admin backup --to during.kwb --seal-key new.key & jobs=$!
keyward admin seal add --new-seal-key third.key --seal-key new.key & jobs+=" $!"
for n in 1 2; do keyward admin rotate-root-key & jobs+=" $!"; done
for job in $jobs; do wait $job; done`, "")
	stop()
	decrypts(i)
	out = i.Shell(dir, `keyward admin backup --to backups --keep 1 --seal-key third.key >new
[ "$(ls backups | wc -l)" = 1 ]
for file in old.kwb during.kwb "$(cat new)"; do keyward admin restore --check "$file" --passphrase-file paper >/dev/null; done
keyward admin restore "$(cat new)" --data restored --seal-key restored.key --passphrase-file paper >/dev/null
keyward admin trail deliver >/dev/null; keyward admin trail verify --seal-key new.key >/dev/null
aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventSource,AttributeValue=keyward.internal --query 'Events[].EventName' --output text`, "")
	for event, want := range map[string]int{"AddSeal": 3, "RemoveSeal": 1, "RotateRootKey": 4} {
		if strings.Count(out, event) != want || !strings.Contains(out, "FinishRootKeyRotation") {
			t.Errorf("want %d events %s, and the end of a rotation: %s", want, event, out)
		}
	}
	file := must.Get(os.Open(filepath.Join(dir, strings.TrimSpace(strings.TrimPrefix(i.Shell(dir, "cat new", ""), dir)))))
	defer func() { must.Do(t, file.Close()) }()
	if r, err := backupfile.OpenWithKey(file, stolen); err == nil {
		if _, err := io.ReadAll(r); err == nil {
			t.Error("the old root key opens the new backup")
		}
	}
	i.Kill()
	must.Do(t, sqlite.Read(filepath.Join(data, "keyward.db"), func(db *sql.DB) error {
		if checked := requireCovered(t, db, stolen); checked < 10 {
			t.Errorf("the database has only %d sealed values", checked)
		}
		return nil
	}))
	now := must.Get(rootkey.Open(filepath.Join(data, "root.key"), rootkey.KeyFile(filepath.Join(dir, "new.key"))))
	shares := must.Get(now.Uncover(must.Get(sqlite.ReadSetting(t.Context(), filepath.Join(data, "keyward.db"), "cloudhsm/manufacturer share"))))
	if len(shares) <= len(oldShares) || !strings.HasSuffix(string(shares), string(oldShares)) {
		t.Error("new backups of clusters have the old key, or the old key is gone")
	}
	seal := []string{"--seal-key", filepath.Join(dir, "restored.key")}
	decrypts(keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "restored"), Args: seal}))
}

// TestOlderFiles starts with a root.key that is older than the database, and then with a database that is older than root.key.
func TestOlderFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	i := keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--empty"}})
	box := encrypt(t, i, createKey(t, i))
	stolen := must.Get(rootkey.Open(filepath.Join(data, "root.key"), rootkey.KeyFile(filepath.Join(data, "seal.key"))))
	i.Stop()
	i.Shell(dir, "cp -a data old", "")
	i.Up()
	i.Shell(dir, "keyward admin rotate-root-key", "")
	i.Stop()
	i.Shell(dir, `cp data/root.key new-root.key; cp old/root.key data
fails timeout 60 keyward up --data data --listen 127.0.0.1:0 2>refused
grep -q 'the root key is from before a rotation' refused; grep -q '^hint: keyward admin restore-root-key --data data$' refused
rm -r data; mv old data; cp new-root.key data/root.key
fails timeout 60 keyward up --data data --listen 127.0.0.1:0 2>refused
grep -q '^hint: keyward admin records check' refused; keyward admin records accept --older --data data`, "")
	i.Up()
	i.Await("the rotation to finish", func() bool { return finished(t, i) == 3 })
	must.Get(i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box}))
	must.Do(t, sqlite.Read(filepath.Join(data, "keyward.db"), func(db *sql.DB) error { requireCovered(t, db, stolen); return nil }))
}
