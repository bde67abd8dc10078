//go:build long

package backup

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

// TestDamagedKeys damages each part of a key after a backup and a rotation of the root key, and types the doctor's repair.
func TestDamagedKeys(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seal-key", filepath.Join(dir, "seal.key")}})
	change := backups{t: t, i: i}.change
	prints := func(script string, parts ...string) {
		t.Helper()
		const functions = `night() { keyward admin backup --to files --keep 1 --seal-key seal.key; }
			repair() { keyward admin restore-keys --file files/$(ls files | head -1) --seal-key seal.key "$@"; }
			exec 2>&1; `
		keywardtest.WantTexts(t, i.Shell(dir, functions+script, ""), parts...)
	}
	var sealed [][]byte
	create := func() *string {
		key := apitest.CreateKey(t, i)
		sealed = append(sealed, apitest.EncryptText(t, i, key))
		return key
	}
	disabled, rotated, badPolicy, badID, unreadable := create(), create(), create(), create(), create()
	olderPolicy, badName := create(), create()
	deleted, imported := apitest.CreateKey(t, i), importKey(t, i)
	const document = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:ListKeys","Resource":"*"}}`
	putUserPolicy := func() {
		must.Get(iam.NewFromConfig(i.Config()).PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: new("ann"), PolicyName: new("list"), PolicyDocument: new(document)}))
	}
	must.Get(iam.NewFromConfig(i.Config()).CreateUser(ctx, &iam.CreateUserInput{UserName: new("ann")}))
	putUserPolicy()
	rotate := func(key *string) {
		must.Get(i.KMS().RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: key}))
		i.Await("the rotation", func() bool { return change(`UPDATE kms_key SET id = id WHERE id = ? AND details LIKE '%others%'`, key) })
	}
	rotate(badName)
	prints("mkdir files; night")
	lost, badUsage := apitest.CreateKey(t, i), apitest.CreateKey(t, i) // no complete file has them
	must.Get(i.KMS().UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: olderPolicy, Description: new("changed")}))

	must.Get(i.KMS().DisableKey(ctx, &kms.DisableKeyInput{KeyId: disabled}))
	must.Get(i.KMS().DeleteImportedKeyMaterial(ctx, &kms.DeleteImportedKeyMaterialInput{KeyId: imported}))
	rotate(rotated)
	sealed = append(sealed, apitest.EncryptText(t, i, rotated))
	prints("keyward admin rotate-root-key")
	i.Stop()
	change(`UPDATE kms_key SET wrapped = substr(wrapped, 2) WHERE id IN (?, ?)`, disabled, lost)
	change(`UPDATE kms_key SET details = json_set(details, '$.others[0].wrapped', substr(details ->> '$.others[0].wrapped', 1, 96)) WHERE id = ?`, rotated)
	change(`UPDATE kms_key SET policy = 'z' || substr(policy, 2) WHERE id IN (?, ?, ?)`, badPolicy, olderPolicy, lost)
	change(`UPDATE kms_key SET details = replace(details, '"others"', '"nthers"') WHERE id = ?`, badName)
	change(`UPDATE kms_key SET usage = 'DNCRYPT_DECRYPT' WHERE id = ?`, badUsage)
	change(`UPDATE iam_entity SET inline = replace(inline, 'Effect', 'Dffect') WHERE name = 'ann'`)
	change(`UPDATE kms_key SET material_id = 'g' || substr(material_id, 2) WHERE id = ?`, badID)
	change(`DELETE FROM kms_key WHERE id = ?`, deleted)
	i.AcceptRecords() // as in an installation without proofs; e2e/records has the repair with them
	change(`UPDATE kms_key SET details = 'z' || substr(details, 2) WHERE id = ?`, unreadable)
	i.Up()
	if _, err := i.KMS().Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: sealed[1]}); err == nil { // the server caches the damaged record
		t.Fatal("damaged material decrypts")
	}

	if _, err := i.KMS().DisableKey(ctx, &kms.DisableKeyInput{KeyId: badName}); err == nil {
		t.Fatal("a change has erased the unreadable part of a record")
	}

	made := lastBackup(t, i)
	prints(`fails 75 night; fails 75 night; echo $(ls files | wc -l) files`, "3 files",
		*disabled+": its key material", *rotated+": its key material", *badPolicy+": its policy", *badID+": its key material", *unreadable+": its record",
		*badName+": its record", "user/ann: its policy list")
	if lastBackup(t, i) != made {
		t.Error("a damaged file counts as the last backup")
	}
	keywardtest.WantTexts(t, apitest.Scrape(t, i), "\nkeyward_backup_found_damage 1")
	prints(`fails 1 keyward admin restore-keys --file files/$(ls files | head -1) --key `+*rotated, "--seal-key")
	prints("fails 1 repair --key "+*deleted, "there is no such key")
	prints("fails 1 repair --key "+*imported, "restore-keys --missing")
	prints(`fails keyward doctor >said; fails 1 eval "$(sed -n '/admin restore-keys/,/[^\\]$/p' said)"`, *badPolicy+": restored its policy",
		*badName+": restored its record", *olderPolicy+": nothing was changed", *olderPolicy+": the replacement policy is {", *lost+": nothing was changed")
	prints("fails 1 repair --key "+*olderPolicy+"; repair --force --key "+*olderPolicy, "restored its policy (from before")
	prints("fails 1 repair --force --key "+*lost, "cannot restore its material", "restored its policy (with the default one)")
	prints("fails 1 repair --key "+*badUsage, "cannot restore its key spec or key usage")
	putUserPolicy()
	for _, key := range []*string{lost, badUsage} {
		must.Get(i.KMS().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: key}))
	}
	i.Stop()
	change(`DELETE FROM kms_key WHERE state = 'PendingDeletion'`) // as after the waiting period
	i.Up()

	for key, want := range map[*string]types.KeyState{disabled: types.KeyStateDisabled, imported: types.KeyStatePendingImport} {
		if state := must.Get(i.KMS().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key})).KeyMetadata.KeyState; state != want {
			t.Errorf("a key is %s, want %s", state, want)
		}
	}
	must.Get(i.KMS().EnableKey(ctx, &kms.EnableKeyInput{KeyId: disabled}))
	for _, text := range sealed {
		apitest.CheckDecrypts(t, i, text)
	}
	named := []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: new("RestoreKey")}}
	if events := apitest.LookUp(t, i, cloudtrail.LookupEventsInput{LookupAttributes: named}); len(events) != 8 {
		t.Errorf("%d events for 8 repairs", len(events))
	}
	prints(`night; keyward doctor; echo $(ls files | wc -l) files`, "1 files")
	keywardtest.WantTexts(t, apitest.Scrape(t, i), "\nkeyward_backup_found_damage 0")

	// A single file is not replaced, and a stopped installation can be repaired.
	const single = "keyward admin backup --to one.kwb --seal-key seal.key"
	prints(single)
	change(`UPDATE kms_key SET wrapped = x'' WHERE id = ?`, badID)
	prints("fails 75 "+single, "one-damaged-")
	i.Stop()
	prints("keyward admin restore-keys --file one.kwb --seal-key seal.key --key "+*badID, "restored its record")

	// The file lacks the key's last change, so only its owner can vouch for the rest of the record.
	i.Up()
	must.Get(i.KMS().UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: badID, Description: new("changed")}))
	change(`UPDATE kms_key SET wrapped = x'', description = 'forged' WHERE id = ?`, badID)
	prints("fails 1 keyward admin restore-keys --file one.kwb --seal-key seal.key --key "+*badID+"; fails 1 keyward admin records check --seal-key seal.key",
		"restored its material", "its record failed the integrity check", "description: forged")
}

// importKey creates a key with imported material.
func importKey(t *testing.T, i *keywardtest.Installation) *string {
	t.Helper()
	key := must.Get(i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeExternal})).KeyMetadata.KeyId
	p := must.Get(i.KMS().GetParametersForImport(t.Context(), &kms.GetParametersForImportInput{
		KeyId: key, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}))
	public := must.Get(x509.ParsePKIXPublicKey(p.PublicKey)).(*rsa.PublicKey)
	must.Get(i.KMS().ImportKeyMaterial(t.Context(), &kms.ImportKeyMaterialInput{
		KeyId: key, ImportToken: p.ImportToken, ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
		EncryptedKeyMaterial: must.Get(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, make([]byte, 32), nil)),
	}))
	return key
}
