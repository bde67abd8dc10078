//go:build long

package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	api "keyward/internal/operator"
)

// TestRestoreKeys brings back deleted material that later backups lack, while the key store stays connected. Keys that were deleted on purpose
// return only if they are named. In the end, a key moves to a clone.
func TestRestoreKeys(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	lost, deleted := l.Describe(exampletest.CreateKey(t, i)), l.Describe(exampletest.CreateKey(t, i))
	sealed, name := apitest.EncryptText(t, i, lost.KeyId), *lost.KeyId+" (alias/shop)"
	if _, err := i.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String("alias/shop"), TargetKeyId: lost.KeyId}); err != nil {
		t.Fatal(err)
	}
	l.Run(`admin cloudhsm-cli user create --username web --role crypto-user --password password1
as web key generate-asymmetric-pair ec --curve prime256v1 --public-label tls --private-label tls --private-attributes sign=true`)
	holding := l.BackUp()
	l.Run(`as web key delete --filter attr.label=tls attr.class=private-key`)
	if _, err := i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: deleted.KeyId, PendingWindowInDays: aws.Int32(7)}); err != nil {
		t.Fatal(err)
	}
	l.Expect("admin cloudhsm-cli key list", *deleted.Arn)
	l.Run("keyward clock advance 8d")
	i.Await("the deletion", func() bool { return !strings.Contains(l.Run("admin cloudhsm-cli key list"), *deleted.Arn) })
	l.DeleteMaterial(lost)
	newer := apitest.EncryptText(t, i, exampletest.CreateKey(t, i))
	lacking := "keyward admin cluster-copies --missing-from " + l.BackUp() + " || true" // until its manifest is computed
	i.Await("the backup to lack the key", func() bool { return l.Run(lacking) == name+"\n" })

	negative := &api.RestoreKeysInput{ClusterId: &l.ClusterID, Username: aws.String("admin"), Password: aws.String("password"), NextToken: aws.String("-1")}
	if code := apitest.ErrorCode(t, operatorclient.New(i.Config()).Call(t.Context(), "RestoreKeys", negative, nil)); code != "ValidationException" {
		t.Errorf("a negative NextToken: %q", code)
	}
	const restore = "admin admin restore-keys --cluster $CLUSTER"
	l.Expect("CLOUDHSM_PIN=web:password1 keyward admin restore-keys --cluster $CLUSTER", "as web: incorrect admin user name or password", "status 1")
	l.Expect("keyward doctor --json", "missing the key material for 1 KMS key: "+name, "status 1")
	l.Expect(restore+" --dry-run", "would restore key material for KMS key "+name, "status 0")
	if state := l.Describe(lost.KeyId).KeyState; state != types.KeyStateUnavailable {
		t.Fatalf("after a refusal and a dry run, the key is %s", state)
	}
	if said := l.Expect(restore, "restored key material for KMS key "+name, "status 0"); strings.Count(said, "restored") != 1 {
		t.Errorf("other keys were restored:\n%s", said)
	}
	apitest.CheckDecrypts(t, i, sealed)
	apitest.CheckDecrypts(t, i, newer)
	l.Expect(restore, "No KMS key is missing key material", "status 0")
	if said := l.Expect(restore+" --backup "+holding, `restored private-key "tls" of web`, "status 0"); strings.Count(said, "restored") != 1 {
		t.Errorf("other keys were restored:\n%s", said)
	}
	l.Expect("as web crypto sign ecdsa --key-filter attr.label=tls attr.class=private-key --hash-function sha256 --data YQ==", "status 0")
	l.Expect(restore+" --key "+*deleted.KeyId, "is not a KMS key", "status 1")
	l.Expect(restore+" --label none --label "+*deleted.Arn, `restored secret-key "`+*deleted.Arn, `cannot restore key "none"`, "status 1")
	replicate(l, holding)
}

// TestRestoreKeysNoticesSubstitute replaces the material of a KMS key by another key with its ID, and follows the command's advice.
func TestRestoreKeysNoticesSubstitute(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	key := l.Describe(exampletest.CreateKey(t, i))
	sealed := apitest.EncryptText(t, i, key.KeyId)
	l.BackUp()
	l.AsKmsuser(key.CustomKeyStoreId, `id=$(as kmsuser key list --verbose --filter attr.label=`+*key.Arn+` | grep '"id"' | grep -o '0x[0-9a-f]*')
as kmsuser key delete --filter attr.id=$id
as kmsuser key generate-symmetric aes --key-length-bytes 32 --label substitute --attributes id=$id encrypt=true decrypt=true`)
	const restore = "admin admin restore-keys --cluster $CLUSTER"
	l.Expect(restore, "the key with this id in the cluster differs", "status 1")
	l.AsKmsuser(key.CustomKeyStoreId, "as kmsuser key set-attribute --filter attr.label=substitute --name id --value 0x01")
	l.Expect(restore, "restored key material for KMS key "+*key.KeyId, "status 0")
	apitest.CheckDecrypts(t, i, sealed)
}

// TestRestoreKeysByLabel loses keys of a program that gives both halves of its pairs one label.
func TestRestoreKeysByLabel(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	const (
		generate = "as web key generate-asymmetric-pair ec --curve prime256v1 --public-label tls --private-label tls --private-attributes sign=true\n"
		lose     = "as web key delete --filter attr.label=tls attr.class=private-key\n"
		remove   = lose + "as web key delete --filter attr.label=tls\n"
		sign     = "as web crypto sign ecdsa --key-filter attr.label=tls attr.class=private-key --hash-function sha256 --data YQ=="
		restore  = "admin admin restore-keys --cluster $CLUSTER"
	)
	l.Run("admin cloudhsm-cli user create --username web --role crypto-user --password password1")
	without := l.BackUp()
	if _, err := i.CloudHSM().ModifyBackupAttributes(t.Context(), &cloudhsmv2.ModifyBackupAttributesInput{BackupId: &without, NeverExpires: new(true)}); err != nil {
		t.Fatal(err)
	}
	l.Run(generate)
	first := l.BackUp()
	l.Run(lose)
	l.BackUp()
	l.Expect(restore+" --label tls --backup "+without, `cannot restore private-key "tls" of web: only the public key of its pair is left`, "status 1")
	l.Expect(restore+" --label tls", `restored private-key "tls" of web from `+first, "status 0")
	l.Expect(sign, "status 0")
	l.Expect(restore+" --label tls", `The cluster already contains private-key "tls" of web.`, "status 0")

	l.Run(remove + generate)
	for _, choice := range []string{" --label tls", " --backup " + first} {
		l.Expect(restore+choice, `skipping private-key "tls" of web in backup-`, `skipping public-key "tls"`, "--allow-duplicate-labels", "status 1")
	}
	l.Expect(sign, "status 0")
	l.Expect(restore+" --label tls --allow-duplicate-labels --dry-run", `would restore private-key "tls"`, "status 0")
	inTerminal := `echo %s | script -qec "keyward admin restore-keys --cluster $CLUSTER --label tls ` +
		`--password-file $KEYWARD_DATA/ExampleKeyStore/admin-password" /dev/null`
	l.Expect(fmt.Sprintf(inTerminal, "no"), "[y/N]", "status 1")
	l.Expect(fmt.Sprintf(inTerminal, "yes"), `restored private-key "tls"`, "status 0")
	l.Expect(sign, "status 1")
}

// TestDeletedKeyLeavesCheckpoints lets KMS delete a key whose last copy is a checkpoint. Then no copy may keep it, hidden or listed.
func TestDeletedKeyLeavesCheckpoints(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	doomed := l.Describe(exampletest.CreateKey(t, i))
	if _, err := i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: doomed.KeyId, PendingWindowInDays: aws.Int32(7)}); err != nil {
		t.Fatal(err)
	}
	l.Run("keyward clock advance 167h")
	l.BackUp() // waits for the daily backup
	exampletest.CreateKey(t, i)
	keys := strings.Count(l.Run("admin cloudhsm-cli key list"), `"key-reference"`)
	onlyCheckpoint := func(keys int) bool {
		return l.Run(`keyward admin cluster-copies | awk 'NR > 1 && !/pending deletion/ { print $3, $5 }'`) == fmt.Sprintln("checkpoint", keys)
	}
	l.Run("keyward clock advance 2m")
	i.Await("a checkpoint to be the last copy", func() bool {
		for _, id := range strings.Fields(l.Run(`keyward admin cluster-copies | awk '$3 == "backup" && !/pending deletion/ { print $2 }'`)) {
			_, _ = i.CloudHSM().DeleteBackup(t.Context(), &cloudhsmv2.DeleteBackupInput{BackupId: &id}) // repeated if it stays
		}
		return onlyCheckpoint(keys)
	})
	l.Run("keyward clock advance 1h")
	i.Await("the deletion", func() bool { return !strings.Contains(l.Run("admin cloudhsm-cli key list"), *doomed.Arn) })
	l.Run("keyward clock advance 2m") // Await allows the third minute
	i.Await("the only copy to be a checkpoint without the key", func() bool { return onlyCheckpoint(keys - 1) })
}

// replicate creates a clone from a backup, and copies a newer key to it.
func replicate(l exampletest.Terminal, backup string) {
	clone := l.Clone(backup)
	l.Run("as web key generate-symmetric aes --cluster-id $CLUSTER --label newer --key-length-bytes 32 --attributes extractable=false")
	replicate := "key replicate --filter attr.label=newer --source-cluster-id $CLUSTER --destination-cluster-id " + clone
	l.Expect("as web "+replicate, "not logged in on the destination", "DESTINATION_CLOUDHSM_PIN", "status 1")
	l.Expect("DESTINATION_CLOUDHSM_ROLE=crypto-user DESTINATION_CLOUDHSM_PIN=web:password1 as web "+replicate,
		"Successfully replicated key", `"never-extractable": true`, "status 0")
	login := "login --username web --role crypto-user --password password1 --cluster-id "
	l.Expect(`printf '%s\n' "`+login+`$CLUSTER" "`+login+clone+`" "`+replicate+`" | keyward cloudhsm-cli interactive`, "Successfully replicated key")
}
