//go:build long

package commands

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	api "keyward/internal/operator"
)

// TestOverviewCalls checks the operations behind the console's overview and its page of seals, also after a crash.
func TestOverviewCalls(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	began := time.Now().Add(-time.Second)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Description: aws.String("Payroll")})
	check(made, err)
	key := made.KeyMetadata.KeyId
	check(i.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String("alias/pay"), TargetKeyId: key}))
	alice, encrypt := withUser(t, i, "alice"), &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")}
	check(i.KMS().Encrypt(t.Context(), encrypt))
	check(i.KMS().Encrypt(t.Context(), encrypt))
	if _, err := kms.NewFromConfig(alice).Encrypt(t.Context(), encrypt); err == nil {
		t.Fatal("alice may encrypt")
	}

	for actions, want := range map[string]string{`"kms:ListAliases"`: "", `"kms:DescribeKey"`: "Payroll", `"kms:*"`: "alias/pay"} {
		check(iam.NewFromConfig(i.Config()).PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
			UserName: aws.String("alice"), PolicyName: aws.String("read"),
			PolicyDocument: aws.String(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["cloudtrail:LookupEvents",` + actions + `],"Resource":"*"}]}`),
		}))
		got := ""
		for _, named := range ask[api.GetHistoryOutput](t, alice, "GetHistory").KeyNames {
			got += *named.Name
		}
		if got != want {
			t.Errorf("with %s, the history names the key %q, want %q", actions, got, want)
		}
	}

	if got := ask[api.DescribeInstallationOutput](t, i.Config(), "DescribeInstallation"); got.LastBackupTime != nil || *got.HasNodes {
		t.Errorf("a new installation: %+v", got)
	}
	dir := t.TempDir()
	check(nil, os.WriteFile(filepath.Join(dir, "paper.txt"), []byte("a long passphrase"), 0o600))
	i.Shell(dir, "keyward admin seal add --new-seal-passphrase-file paper.txt && keyward admin rotate-root-key && "+
		"keyward admin backup --to . --passphrase-file paper.txt", "")
	i.Kill()
	i.Up()

	if got := ask[api.DescribeInstallationOutput](t, i.Config(), "DescribeInstallation"); aws.ToTime(got.LastBackupTime).Before(began) || *got.BackupOverdue {
		t.Errorf("after a backup: %+v", got)
	}
	root := ask[api.ListSealsOutput](t, i.Config(), "ListSeals")
	if *root.Secret != 3 || *root.Rotating || aws.ToTime(root.RotationTime).Before(began) || len(root.Seals) != 2 {
		t.Fatalf("after a rotation: %+v", root)
	}
	if first := root.Seals[0]; *first.Kind != "key file" || !*first.InUse || first.AddedTime != nil {
		t.Errorf("the first seal: %+v", first)
	}
	if added := root.Seals[1]; !strings.HasPrefix(*added.Kind, "passphrase") || *added.InUse || aws.ToTime(added.AddedTime).Before(began) {
		t.Errorf("the added seal: %+v", added)
	}

	var account api.CreateAccountOutput
	check(nil, operatorclient.New(i.Config()).Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: aws.String("444455556666")}, &account))
	stranger, elsewhere := i.Config(), i.Config()
	stranger.Credentials = credentials.NewStaticCredentialsProvider(*account.AccessKey.AccessKeyId, *account.AccessKey.SecretAccessKey, "")
	elsewhere.Region = "eu-north-1"
	for _, c := range []struct {
		who    string
		config aws.Config
		want   [2]int64
	}{{"the owner", i.Config(), [2]int64{2, 1}}, {"another account", stranger, [2]int64{}}, {"another Region", elsewhere, [2]int64{}}} {
		activity := ask[api.GetActivityOutput](t, c.config, "GetActivity")
		var got [2]int64
		for _, day := range activity.Days { // the test may run at midnight
			got[0], got[1] = got[0]+*day.Count, got[1]+*day.Refused
		}
		var byMinute [2]int64
		for _, minute := range activity.Minutes {
			byMinute[0], byMinute[1] = byMinute[0]+*minute.Count, byMinute[1]+*minute.Refused
		}
		if byMinute != c.want || (activity.Failures != nil) != (c.want[1] > 0) {
			t.Errorf("%s: calls and refusals by minute %v, want %v; failures: %+v", c.who, byMinute, c.want, activity.Failures)
		}
		used := slices.ContainsFunc(activity.Days, func(day api.DayOfActivity) bool { return *day.UsedKeys == 1 })
		if got != c.want || used != (c.want[0] > 0) || len(activity.Days) != 30 || *activity.Days[29].Day != activity.Time.UTC().Format(time.DateOnly) {
			t.Errorf("%s: calls and refusals %v on %d days, want %v; a key was used: %t", c.who, got, len(activity.Days), c.want, used)
		}
	}
}

// ask calls an operation of the service keyward without input.
func ask[Out any](t *testing.T, config aws.Config, operation string) (out Out) {
	t.Helper()
	if err := operatorclient.New(config).Call(t.Context(), operation, &struct{}{}, &out); err != nil {
		t.Fatal(err)
	}
	return out
}
