//go:build long

package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/smithy-go"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

func TestHealthy(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Race: true})
	t.Run("leaves no trace in the HSMs", func(t *testing.T) { leavesNoTrace(t, i) })
	t.Run("logs in only with a given password", func(t *testing.T) { comparesMaterial(t, i) })
	t.Run("names and keys of others", func(t *testing.T) { others(t, i) })
	t.Run("missing permission", func(t *testing.T) { missingPermission(t, i) })
	t.Run("documented permissions", func(t *testing.T) { documentedPermissions(t, i) })
	t.Run("DiagnoseKeyStore", func(t *testing.T) { operation(t, i) })
	t.Run("one key", func(t *testing.T) { oneKey(t, i) })
	t.Run("without keyward's own operations", func(t *testing.T) { withoutOwn(t, i) })
}

// hsmState returns the audit logs and the users of the HSMs. It leaves out backups, because a checkpoint can begin at any moment.
func hsmState(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	all := i.Shell(t.TempDir(), "keyward cloudhsm-cli user list", "")
	for _, h := range i.HSMs() {
		for entry := range strings.SplitSeq(i.Shell(t.TempDir(), "keyward admin hsm-audit --hsm "+h.ID, ""), "Time: ") {
			if !strings.Contains(entry, "CN_BACKUP_") {
				all += entry
			}
		}
	}
	return all
}

func leavesNoTrace(t *testing.T, i *keywardtest.Installation) {
	before := hsmState(t, i)
	k, status := examine(t, i)
	if status != 0 || len(k.Findings) > 0 {
		t.Errorf("status %d, %+v", status, k.Findings)
	}
	for _, l := range k.Links {
		if l.State != diagnosis.StateWell {
			t.Errorf("%+v", l)
		}
	}
	if diff := cmp.Diff(before, hsmState(t, i)); diff != "" {
		t.Errorf("the doctor changed the HSMs (-before +after):\n%s", diff)
	}
}

func comparesMaterial(t *testing.T, i *keywardtest.Installation) {
	if k, _ := examine(t, i); len(k.Unknown) != 1 || !strings.Contains(k.Unknown[0].Remedy, "CLOUDHSM_PIN") || !k.Unknown[0].Optional {
		t.Errorf("without a login: %+v", k.Unknown)
	}
	login := []string{"CLOUDHSM_ROLE=admin", "CLOUDHSM_PIN=admin:" + administrator(t, i)}
	if k, status := examine(t, i, login...); len(k.Unknown) > 0 || status != 0 {
		t.Errorf("with a login: status %d, %+v", status, k.Unknown)
	}
}

// others lets a user create a key that the administrator may not describe, label a key in the HSMs like one of KMS, and rename the key store.
func others(t *testing.T, i *keywardtest.Installation) {
	out := i.Shell(t.TempDir(), `
store=$(aws kms describe-custom-key-stores --query 'CustomKeyStores[0].CustomKeyStoreId' --output text)
aws iam create-user --user-name owner > /dev/null
aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id $store --bypass-policy-lockout-safety-check --query KeyMetadata.KeyId --output text --policy \
  '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:user/owner"},"Action":"kms:*","Resource":"*"}]}'
aws kms update-custom-key-store --custom-key-store-id $store --new-custom-key-store-name $'Odd\e[2J\nname'
export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
keyward cloudhsm-cli user create --username eve --role crypto-user --password evesPass1 > /dev/null
CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=eve:evesPass1 keyward cloudhsm-cli key generate-symmetric aes --key-length-bytes 32 \
  --label 'arn:aws:kms:us-east-1:111122223333:key/x;echo RAN;#' > /dev/null
keyward doctor`, "")
	key, report, _ := strings.Cut(out, "\n")
	if len(key) != 36 || !strings.Contains(report, `✓ key store  Odd\x1b[2J\nname (`) || strings.Contains(report, "\nDo ") {
		t.Errorf("%q", out)
	}
}

// user creates a user with a policy document, and returns a configuration for clients and variables for commands.
func user(t *testing.T, i *keywardtest.Installation, name, policy string) (aws.Config, []string) {
	t.Helper()
	client := iam.NewFromConfig(i.Config())
	if _, err := client.CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name}); err != nil {
		t.Fatal(err)
	}
	_, err := client.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
		UserName: &name, PolicyName: aws.String("p"), PolicyDocument: &policy,
	})
	if err != nil {
		t.Fatal(err)
	}
	made, err := client.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &name})
	if err != nil {
		t.Fatal(err)
	}
	id, secret := *made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey
	c := i.Config()
	c.Credentials = credentials.NewStaticCredentialsProvider(id, secret, "")
	return c, []string{"AWS_ACCESS_KEY_ID=" + id, "AWS_SECRET_ACCESS_KEY=" + secret}
}

const everythingBut = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "%s", "Resource": "*"}
]}`

func missingPermission(t *testing.T, i *keywardtest.Installation) {
	_, variables := user(t, i, "blind", fmt.Sprintf(everythingBut, "cloudhsm:DescribeClusters"))
	k, status := examine(t, i, variables...)
	if status != 4 || len(k.Findings) > 0 || state(k, diagnosis.LinkCluster) != diagnosis.StateUnknown || state(k, diagnosis.LinkHsms) != diagnosis.StateUnknown {
		t.Errorf("status %d, %+v", status, k)
	}
	out, _ := run(t, i, variables, "doctor")
	if !strings.Contains(out, "? cluster  not checked: no permission for cloudhsm:DescribeClusters") {
		t.Error(out)
	}
	// Only a use of the HSMs shows that a connected key store has an old password.
	_, variables = user(t, i, "idle", fmt.Sprintf(everythingBut, "kms:GenerateRandom"))
	if out, status := run(t, i, variables, "doctor"); status != 0 || !strings.Contains(out, "Not checked: whether KMS can log in as kmsuser") {
		t.Errorf("status %d:\n%s", status, out)
	}
}

// operation calls DiagnoseKeyStore with different permissions.
func operation(t *testing.T, i *keywardtest.Installation) {
	diagnose := func(c aws.Config) (links map[string]string, err error) {
		var report struct {
			KeyStores []struct {
				Id    string
				Links []struct{ Name, State string }
			}
		}
		err = operatorclient.New(c).Call(t.Context(), "DiagnoseKeyStore", &operator.DiagnoseKeyStoreInput{}, &report)
		links = make(map[string]string)
		for _, k := range report.KeyStores {
			for _, l := range k.Links {
				links[l.Name] = l.State
			}
		}
		return links, err
	}
	reads := events(t, i, "DescribeClusters")
	links, err := diagnose(i.Config())
	if err != nil || len(links) != 7 {
		t.Fatalf("%+v, %v", links, err)
	}
	if n := events(t, i, "DiagnoseKeyStore"); n != 1 || events(t, i, "DescribeClusters") != reads {
		t.Errorf("%d events of the diagnosis, and some of its reads", n)
	}
	for name, state := range links {
		if state != diagnosis.StateWell {
			t.Errorf("%s is %s", name, state)
		}
	}
	blind, _ := user(t, i, "colourblind", fmt.Sprintf(everythingBut, "cloudhsm:DescribeClusters"))
	if links, err = diagnose(blind); err != nil || links[diagnosis.LinkCluster] != diagnosis.StateUnknown {
		t.Errorf("%+v, %v", links, err)
	}
	stranger, _ := user(t, i, "stranger", fmt.Sprintf(everythingBut, "keyward:DiagnoseKeyStore"))
	var refused smithy.APIError
	if _, err = diagnose(stranger); !asAPIError(err, &refused) || refused.ErrorCode() != "AccessDeniedException" {
		t.Errorf("without permission: %v", err)
	}
	in := operator.DiagnoseKeyStoreInput{CustomKeyStoreId: aws.String("cks-00000000000000000")}
	err = operatorclient.New(i.Config()).Call(t.Context(), "DiagnoseKeyStore", &in, nil)
	if !asAPIError(err, &refused) || refused.ErrorCode() != "CustomKeyStoreNotFoundException" {
		t.Errorf("an unknown store: %v", err)
	}
}

// events returns how many events have a name.
func events(t *testing.T, i *keywardtest.Installation, name string) (n int) {
	t.Helper()
	config := i.Config()
	config.Retryer = nil // the default, which retries
	pages := cloudtrail.NewLookupEventsPaginator(gather.NewTrail(config), &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: &name}},
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		n += len(page.Events)
	}
	return n
}
