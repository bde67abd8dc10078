//go:build long

package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// The seed file has a key whose policy AWS would refuse.
const (
	guardedKey  = "mrk-1234abcd12ab34cd56ef1234567890ab"
	guardedSeed = `keys: [{id: ` + guardedKey + `, tags: {stage: prod}, policy: {Statement: [
  {Effect: Allow, Principal: {AWS: "111122223333"}, Action: "kms:*", Resource: "*"},
  {Effect: Deny, Principal: "*", Action: "kms:ScheduleKeyDeletion", Resource: "*", Condition: {"ForAnyValue:StringLike": {"kms:ResourceAliases": "alias/prod*"}}},
  {Effect: Deny, Principal: "*", Action: "kms:GenerateDataKey", Resource: "*", Condition: {StringEquals: {"aws:ResourceTag/stage": prod}}}]}}]`
)

// taggedPolicy lets a user decrypt if its tag equals the key's. Four statements have Sids and tag keys that pose as the doctor's repairs.
func taggedPolicy(user string) string {
	document := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":"kms:*","Resource":"*"}`
	for _, n := range []string{"2", "3", "4", "5"} {
		document += `,{"Sid":"\n$ echo planted` + n + `","Effect":"Allow","Principal":{"AWS":"` + user + `"},"Action":"kms:Decrypt","Resource":"*",
			"Condition":{"StringEquals":{"aws:ResourceTag/\n$ echo planted":"${aws:PrincipalTag/team}"}}}`
	}
	return document + "]}"
}

func withKey(c aws.Config, id, secret *string) aws.Config {
	c.Credentials = credentials.NewStaticCredentialsProvider(*id, *secret, "")
	return c
}

// TestWhatAWSWouldRefuse upgrades a key policy and a foreign grant of 0.5.0. Both keep working, and the doctor names them.
func TestWhatAWSWouldRefuse(t *testing.T) {
	t.Parallel()
	ctx, seed := t.Context(), filepath.Join(t.TempDir(), "seed.yaml")
	must.Do(t, os.WriteFile(seed, []byte(guardedSeed), 0o600))
	options := keywardtest.Options{Binary: keywardtest.BinaryOfCommit(t, "fe556900"), Args: []string{"--empty", "--seed", seed}}
	i := keywardtest.Start(t, options)
	account := func(id string) func() aws.Config {
		var made operator.CreateAccountOutput
		must.Do(t, operatorclient.New(i.Config()).Call(ctx, "CreateAccount", &operator.CreateAccountInput{AccountId: &id}, &made))
		return func() aws.Config {
			return withKey(i.Config(), made.AccessKey.AccessKeyId, made.AccessKey.SecretAccessKey)
		}
	}
	partner, stranger := account("444455556666"), account("777788889999")
	user := must.Get(iam.NewFromConfig(partner()).CreateUser(ctx, &iam.CreateUserInput{UserName: new("app")})).User
	login := must.Get(iam.NewFromConfig(partner()).CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: user.UserName})).AccessKey
	sealed := must.Get(i.KMS().Encrypt(ctx, &kms.EncryptInput{KeyId: new(guardedKey), Plaintext: []byte("x")}))
	grant := &kms.CreateGrantInput{KeyId: sealed.KeyId, GranteePrincipal: user.Arn, Name: new("app"), Operations: []types.GrantOperation{"Decrypt"}}
	grantID := *must.Get(i.KMS().CreateGrant(ctx, grant)).GrantId
	tagged := must.Get(i.KMS().CreateKey(ctx, &kms.CreateKeyInput{Policy: new(taggedPolicy(*user.Arn))})).KeyMetadata.KeyId
	i.Stop()

	must.Do(t, os.WriteFile(seed, []byte(strings.Replace(guardedSeed, "tags:", "replicas: [eu-north-1], tags:", 1)), 0o600))
	options.Binary, options.Data = "", i.Data
	i = keywardtest.Start(t, options)
	north := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.Region = "eu-north-1" })
	if got := *must.Get(north.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: new(guardedKey)})).Policy; !strings.Contains(got, "aws:ResourceTag/stage") {
		t.Errorf("the seed file's new replica has the policy %s", got)
	}
	var access operator.ListKeyAccessOutput
	must.Do(t, operatorclient.New(i.Config()).Call(ctx, "ListKeyAccess", &operator.ListKeyAccessInput{KeyId: tagged, PrincipalArns: []string{*user.Arn}}, &access))
	if len(access.Principals) != 1 || !*access.Principals[0].Conditional {
		t.Errorf("access that depends on the partner's tags is not listed as conditional: %+v", access.Principals)
	}
	must.Get(i.KMS().CreateGrant(ctx, grant)) // a repeated call changes nothing
	must.Get(kms.NewFromConfig(withKey(i.Config(), login.AccessKeyId, login.SecretAccessKey)).Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: sealed.CiphertextBlob}))
	doctor := exec.CommandContext(ctx, i.Binary, "doctor")
	doctor.Env = i.Env()
	out, err := doctor.CombinedOutput()
	for _, want := range []string{grantID, "statement 2: kms:ResourceAliases is always absent", "statement 4: aws:ResourceTag is supported only in IAM"} {
		if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			t.Errorf("the doctor does not print %q, or fails: %v\n%s", want, err, out)
		}
	}
	if text := strings.Join(strings.Fields(string(out)), " "); strings.Contains(text, "planted") || strings.Contains(text, "statement 5") {
		t.Errorf("the doctor prints text from a policy, or more than three findings:\n%s", out)
	}
	warned := func(who string, caller aws.Config, ofGrant, ofPolicy bool) {
		t.Helper()
		var out operator.ListWarningsOutput
		must.Do(t, operatorclient.New(caller).Call(ctx, "ListWarnings", &operator.ListWarningsInput{}, &out))
		if all := strings.Join(out.Warnings, "\n"); strings.Contains(all, grantID) != ofGrant || strings.Contains(all, "statement 2") != ofPolicy {
			t.Errorf("%s gets the warnings %s", who, all)
		}
	}
	warned("the grantee's account", partner(), true, false)
	warned("a third account", stranger(), false, false)
	must.Get(iam.NewFromConfig(partner()).PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: user.UserName, PolicyName: new("trust"),
		PolicyDocument: new(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:Decrypt","Resource":"` + *sealed.KeyId + `"}}`)}))
	warned("after the IAM policy, the operator", i.Config(), false, true)
	storeAgain(t, i.KMS())
}

// storeAgain checks that the guarded key's policy still decides and can be stored again, but cannot get further conditions of that kind.
func storeAgain(t *testing.T, client *kms.Client) {
	ctx, id := t.Context(), new(guardedKey)
	refused := func(code string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), code) {
			t.Errorf("got %v, want %s", err, code)
		}
	}
	stored := *must.Get(client.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: id})).Policy
	must.Get(client.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: id, Policy: new(strings.Replace(stored, "ScheduleKeyDeletion", "DisableKey", 1))}))
	must.Get(client.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: id, ReplicaRegion: new("eu-west-1"), Policy: &stored}))
	_, err := client.GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: id, KeySpec: types.DataKeySpecAes256})
	refused("AccessDeniedException", err)
	_, err = client.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: id, Policy: new(strings.Replace(stored, "alias/prod", "alias/live", 1))})
	refused("MalformedPolicyDocumentException", err)
	_, err = client.CreateKey(ctx, &kms.CreateKeyInput{Policy: &stored})
	refused("MalformedPolicyDocumentException", err)
}
