//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

func TestDeletedKey(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	c := clinic{Installation: keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})}
	ctx := t.Context()
	dir := t.TempDir()

	// The alias and the backup are older than the event history.
	key := createKeys(t, c.Installation, 1, kms.CreateKeyInput{})[0]
	must.Value(c.KMS().CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new(alias), TargetKeyId: &key}))(t)
	c.Shell(dir, `umask 077; echo a passphrase that is long enough > passphrase
keyward admin backup --to before.kwb --passphrase-file passphrase
keyward clock advance 100d`, "")
	encrypted := must.Value(c.KMS().Encrypt(ctx, &kms.EncryptInput{KeyId: new(alias), Plaintext: []byte("x")}))(t)
	newer := createKeys(t, c.Installation, 1, kms.CreateKeyInput{})[0]

	guard, _ := user(t, c.Installation, "guard", fmt.Sprintf(everythingBut, "kms:Decrypt"))
	for _, id := range []string{key, newer} {
		must.Value(kms.NewFromConfig(guard).ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &id}))(t)
	}
	c.Shell(dir, "keyward clock advance 31d", "")
	c.Await("the deletions", func() bool { return len(must.Value(c.KMS().ListKeys(ctx, nil))(t).Keys) == 0 })

	// Neither a deletion without callers nor a mistyped name is an outage.
	encrypt(t, c.Config(), "alias/typo", "a", 1, "NotFoundException")
	encrypt(t, c.Config(), "1234abcd-12ab-34cd-56ef-1234567890ab", "a", 1, "NotFoundException")
	c.expect(t, 0, nil, nil, "rejected:", "NotFoundException")

	explanation := []string{key + " was deleted on", "user/guard scheduled", "should have it", "restore-keys --missing --key"}
	c.expect(t, 1, nil, []string{"--key", key}, explanation...)
	c.expect(t, 1, nil, []string{"--key", newer}, "no record of a backup")

	// The doctor runs repeatedly, so it must not start a search of every HSM and cluster backup.
	lookups := c.Shell(dir, `aws cloudtrail lookup-events --query 'Events[].CloudTrailEvent' --output text \
		--lookup-attributes AttributeKey=EventName,AttributeValue=LocateKey`, "")
	keywardtest.WantTexts(t, lookups, `"onlyFiles":true`)

	var located operator.LocateKeyOutput
	in := operator.LocateKeyInput{KeyId: &key, OnlyFiles: new(true)}
	must.Do(t, operatorclient.New(c.Config()).Call(ctx, "LocateKey", &in, &located))
	if len(located.Files) != 1 || len(located.Places) != 0 {
		t.Errorf("got %+v, want one file and no searched places", located)
	}

	if _, err := c.KMS().Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: encrypted.CiphertextBlob}); err == nil {
		t.Fatal("a deleted key decrypts")
	}
	c.expect(t, 1, nil, nil, explanation...)

	encrypt(t, c.Config(), alias, "a", 1, "NotFoundException")
	encrypt(t, c.Config(), key, "a", 1, "NotFoundException")
	c.expect(t, 1, nil, nil, "2 calls using "+key+" failed with NotFoundException")

	endpoint, _ := likeAWS(t, c.Installation)
	c.expect(t, 1, []string{endpoint}, nil, "user/guard scheduled", "cannot be restored", "not checked", "other Regions")
}

func TestReportStatesItsScope(t *testing.T) {
	t.Parallel()
	c := clinic{Installation: keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})}

	elsewhere := c.Config()
	elsewhere.Region = "eu-west-1"
	encrypt(t, elsewhere, alias, "a", 2, "NotFoundException")
	c.expect(t, 0, nil, nil, "in account 111122223333, Region us-east-1", "--region eu-west-1")

	local, variables := user(t, c.Installation, "local", `{"Version": "2012-10-17", "Statement": [{
		"Effect": "Allow", "Action": ["kms:*", "cloudtrail:*"], "Resource": "*",
		"Condition": {"StringEquals": {"aws:RequestedRegion": "us-east-1"}}}]}`)
	out, status := run(t, c.Installation, variables, "doctor")
	if status != 0 || strings.Contains(out, "eu-west-1") {
		t.Errorf("a user limited to one Region gets status %d and:\n%s", status, out)
	}
	keywardtest.WantTexts(t, keywardtest.Unwrap(out), "not checked", "clusters without a key store", "the installation", "expirations")

	id := must.Value(local.Credentials.Retrieve(t.Context()))(t).AccessKeyID
	deletion := &iam.DeleteAccessKeyInput{UserName: new("local"), AccessKeyId: &id}
	must.Value(iam.NewFromConfig(c.Config()).DeleteAccessKey(t.Context(), deletion))(t)
	c.expect(t, 0, nil, nil, "not checked", id+": user/admin deleted it")
}

func TestApplicationUsers(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	c := clinic{Installation: keywardtest.Start(t, keywardtest.Options{})}
	term := exampletest.NewTerminal(t, c.Installation, t.TempDir())
	const web = " --username web --role crypto-user"

	term.Run("admin cloudhsm-cli user create --password password1" + web + `
as web key generate-symmetric aes --label tickets --key-length-bytes 32`)
	backup := term.BackUp()

	term.Run("admin cloudhsm-cli user change-password --password password2" + web)
	c.expect(t, 0, nil, nil, "✓ users", "1 application user, none locked")

	term.Run("fails as web key list")
	c.expect(t, 3, nil, nil, "Logins as web", "HSM user admin changed its password")

	term.Run("for n in 1 2 3 4 5; do as web key list || true; done")
	c.expect(t, 3, nil, nil, "Crypto user web is locked")
	c.Shell(term.Dir, userRepair(t, c.Installation), administrator(t, c.Installation)+"\npassword1\n")
	term.Run("as web key list")

	term.Run("as web key delete --filter attr.label=tickets; admin cloudhsm-cli user delete" + web)
	restore := "admin restore-keys --cluster " + term.ClusterID + " --label"
	c.expect(t, 0, nil, nil, "HSM user web deleted a key", restore)

	term.Run("fails as web key list")
	c.expect(t, 3, nil, nil, "HSM user admin deleted the user")
	term.Run("admin cloudhsm-cli user create --password password1" + web)
	term.Run("admin " + restore + " tickets")
	term.Expect("as web key list", "tickets")

	clone := term.Clone(backup) // serves no key store
	c.expect(t, 3, nil, nil, clone+" has only one active HSM")
	term.Run(`export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=web:incorrect1
for n in 1 2 3 4 5; do keyward cloudhsm-cli key list --cluster-id ` + clone + " || true; done")
	c.expect(t, 3, nil, nil, "web is locked on all HSMs of "+clone)
}

// userRepair returns the command that the doctor prints for an application user.
func userRepair(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	out, _ := run(t, i, nil, "doctor", "--json")

	var report diagnosis.Report
	must.Do(t, json.Unmarshal([]byte(out), &report))
	at := slices.IndexFunc(report.Clusters, func(c diagnosis.Check) bool { return c.Name == diagnosis.CheckUsers })
	if at < 0 || report.Status != diagnosis.StateAtRisk {
		t.Fatalf("no user is at risk:\n%s", out)
	}
	return report.Clusters[at].Repair[1].Command
}
