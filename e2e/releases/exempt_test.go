//go:build long

package releases

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// The archive's seed file has a key whose policy AWS would refuse. Only its replica is new.
const (
	guardedKey  = "mrk-1234abcd12ab34cd56ef1234567890ab"
	guardedSeed = `keys: [{id: ` + guardedKey + `, replicas: [eu-north-1], tags: {stage: prod}, policy: {Statement: [
  {Effect: Allow, Principal: {AWS: "111122223333"}, Action: "kms:*", Resource: "*"},
  {Effect: Deny, Principal: "*", Action: "kms:ScheduleKeyDeletion", Resource: "*", Condition: {"ForAnyValue:StringLike": {"kms:ResourceAliases": "alias/prod*"}}},
  {Effect: Deny, Principal: "*", Action: "kms:GenerateDataKey", Resource: "*", Condition: {StringEquals: {"aws:ResourceTag/stage": prod}}}]}}]`
)

// exemptResults describes the archive. Its Grantee is a user of another account, without an IAM
// policy. The policy of TaggedKey lets that user decrypt if its tag equals the key's.
type exemptResults struct {
	Grantee, AccessKeyID, SecretAccessKey string
	Ciphertext                            []byte // under guardedKey
	TaggedKey                             string
}

// TestWhatAWSWouldRefuse checks that key policies and a foreign grant of 0.5.0 keep working.
func TestWhatAWSWouldRefuse(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), unpack(t, archive("exempt/fe556900"))

	var saved exemptResults
	must.Do(t, json.Unmarshal(must.Get(os.ReadFile(filepath.Join(dir, "results.json"))), &saved))

	seed := filepath.Join(dir, "seed.yaml")
	must.Do(t, os.WriteFile(seed, []byte(guardedSeed), 0o600))
	i := keywardtest.Start(t, keywardtest.Options{
		Data: filepath.Join(dir, "data"), Args: []string{"--empty", "--seed", seed},
	})

	north := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.Region = "eu-north-1" })
	replicated := *must.Get(north.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: new(guardedKey)})).Policy
	if !strings.Contains(replicated, "aws:ResourceTag/stage") {
		t.Errorf("the seed file's new replica has the policy %s", replicated)
	}

	var access operator.ListKeyAccessOutput
	must.Do(t, operatorclient.New(i.Config()).Call(ctx, "ListKeyAccess", &operator.ListKeyAccessInput{
		KeyId: &saved.TaggedKey, PrincipalArns: []string{saved.Grantee},
	}, &access))
	if len(access.Principals) != 1 || !*access.Principals[0].Conditional {
		t.Errorf("access that depends on the partner's tags is not listed as conditional: %+v", access.Principals)
	}

	// Repeating the call that created the grant must not end its exemption.
	must.Get(i.KMS().CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId: new(guardedKey), GranteePrincipal: &saved.Grantee, Name: new("app"),
		Operations: []types.GrantOperation{"Decrypt"},
	}))
	grantee := i.Config()
	grantee.Credentials = credentials.NewStaticCredentialsProvider(saved.AccessKeyID, saved.SecretAccessKey, "")
	must.Get(kms.NewFromConfig(grantee).Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: saved.Ciphertext}))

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
