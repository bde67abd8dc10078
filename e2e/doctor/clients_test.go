//go:build long

package doctor

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// clinic is an installation without a key store, with a user who takes keys and permissions away.
type clinic struct {
	*keywardtest.Installation
	guard aws.Config
}

// TestFailingCalls makes calls with ordinary keys fail. Each subtest ends with a repair.
func TestFailingCalls(t *testing.T) {
	t.Parallel()
	c := clinic{Installation: keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})}
	c.guard, _ = user(t, c.Installation, "guard", fmt.Sprintf(everythingBut, "kms:Decrypt"))
	t.Run("disabled key", c.disabledKey)
	t.Run("deleted material", c.deletedMaterial)
	t.Run("lost permission", c.lostPermission)
	t.Run("inactive access key", c.inactiveAccessKey)
	t.Run("changed alias", c.changedAlias)
	t.Run("mistakes of callers", c.mistakes)
}

// encrypt calls Encrypt n times, and expects an error code or, if that is empty, success.
func encrypt(t *testing.T, caller aws.Config, key, tenant string, n int, code string) {
	t.Helper()
	client := kms.NewFromConfig(caller)
	for range n {
		_, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("x"), EncryptionContext: map[string]string{"tenant": tenant}})
		if (err == nil) != (code == "") || err != nil && !strings.Contains(err.Error(), code) {
			t.Fatalf("Encrypt: %v instead of %q", err, code)
		}
	}
}

// expect runs the doctor, and checks its exit status and that its report has the texts in this order.
func (c clinic) expect(t *testing.T, status int, variables, args []string, texts ...string) {
	t.Helper()
	out, got := run(t, c.Installation, variables, append([]string{"doctor"}, args...)...)
	t.Log("\n" + out)
	if got != status {
		t.Errorf("status %d instead of %d", got, status)
	}
	rest := strings.Join(strings.Fields(out), " ")
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("the report lacks %q", text)
		}
	}
}

func (c clinic) disabledKey(t *testing.T) {
	keys := createKeys(t, c.Installation, 2, kms.CreateKeyInput{})
	must.Value(c.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String(alias), TargetKeyId: &keys[0]}))(t)
	shop, _ := user(t, c.Installation, "shop", fmt.Sprintf(everythingBut, "kms:DisableKey"))
	must.Value(kms.NewFromConfig(c.guard).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &keys[0]}))(t)
	if _, err := kms.NewFromConfig(shop).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &keys[0]}); err == nil {
		t.Fatal("shop may disable the key")
	}
	c.expect(t, 0, nil, nil) // no client calls it
	c.expect(t, 1, nil, []string{"--key", alias}, "✗ KMS key", "user/guard disabled the key", "Do 1. Enable")

	encrypt(t, shop, alias, "a", 3, "DisabledException")
	encrypt(t, shop, keys[1], "a", 200, "")
	report := []string{
		"✗ calls broken: 3 calls using " + keys[0] + " (alias/shop) failed with DisabledException since", "Encrypt by user/shop.",
		"Why", "user/guard disabled the key on", "Do 1. Enable", "user/guard disabled the key on", "security incident", "aws kms enable-key",
	}
	c.expect(t, 1, nil, nil, report...)
	endpoint, _ := likeAWS(t, c.Installation)
	c.expect(t, 1, []string{endpoint}, nil, slices.Concat([]string{"DisabledException"}, report[2:], []string{"Not checked: failed calls that"})...)
	var served struct {
		Clients struct{ Findings []struct{ Id string } }
	}
	if err := operatorclient.New(c.Config()).Call(t.Context(), "DiagnoseKeyStore", &operator.DiagnoseKeyStoreInput{}, &served); err != nil || len(served.Clients.Findings) != 1 {
		t.Errorf("DiagnoseKeyStore: %+v, %v", served, err)
	}

	must.Value(c.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &keys[0]}))(t)
	out, _ := run(t, c.Installation, nil, "doctor", "--json")
	var found diagnosis.Report
	if err := json.Unmarshal([]byte(out), &found); err != nil || len(found.Clients.Repair) != 1 {
		t.Fatalf("%v\n%s", err, out)
	}
	step := found.Clients.Repair[0]
	if !strings.Contains(step.Purpose, "user/guard disabled") || !strings.Contains(step.Purpose, "user/admin scheduled") {
		t.Error(step.Purpose)
	}
	for _, call := range step.Calls {
		if call.Operation == "CancelKeyDeletion" {
			must.Value(c.KMS().CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: &keys[0]}))(t)
		} else {
			must.Value(c.KMS().EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: &keys[0]}))(t)
		}
	}
	c.expect(t, 0, nil, nil, "· calls no longer failing: 3 calls")
}

func (c clinic) deletedMaterial(t *testing.T) {
	key := createKeys(t, c.Installation, 1, kms.CreateKeyInput{Origin: "EXTERNAL"})[0]
	given := must.Value(c.KMS().GetParametersForImport(t.Context(), &kms.GetParametersForImportInput{KeyId: &key, WrappingAlgorithm: "RSAES_OAEP_SHA_256", WrappingKeySpec: "RSA_2048"}))(t)
	public := must.Value(x509.ParsePKIXPublicKey(given.PublicKey))(t).(*rsa.PublicKey)
	material := &kms.ImportKeyMaterialInput{
		KeyId: &key, ImportToken: given.ImportToken, ExpirationModel: "KEY_MATERIAL_DOES_NOT_EXPIRE",
		EncryptedKeyMaterial: must.Value(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, make([]byte, 32), nil))(t),
	}
	must.Value(c.KMS().ImportKeyMaterial(t.Context(), material))(t)
	must.Value(kms.NewFromConfig(c.guard).DeleteImportedKeyMaterial(t.Context(), &kms.DeleteImportedKeyMaterialInput{KeyId: &key}))(t)
	encrypt(t, c.Config(), key, "a", 1, "KMSInvalidStateException")
	c.expect(t, 1, nil, nil, "has no key material", "1 call using "+key, "user/guard deleted the key material", "Do 1. Import")
	must.Value(c.KMS().ImportKeyMaterial(t.Context(), material))(t)
}

const onlyTenantA = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Action": "kms:Encrypt", "Resource": "*", "Condition": {"StringEquals": {"kms:EncryptionContext:tenant": "a"}}}
]}`

func (c clinic) lostPermission(t *testing.T) {
	key := createKeys(t, c.Installation, 1, kms.CreateKeyInput{})[0]
	app, _ := user(t, c.Installation, "app", onlyTenantA)
	encrypt(t, app, key, "a", 1, "")
	guard := iam.NewFromConfig(c.guard)
	must.Value(guard.DeleteUserPolicy(t.Context(), &iam.DeleteUserPolicyInput{UserName: aws.String("app"), PolicyName: aws.String("p")}))(t)
	encrypt(t, app, key, "a", 2, "AccessDenied")
	encrypt(t, c.Config(), key, "a", 300, "")
	c.expect(t, 3, nil, nil, "user/app is no longer allowed to call Encrypt", "2 calls using "+key+" failed with AccessDenied", "first denial, user/guard called DeleteUserPolicy", "Do 1.", "user/guard")
	must.Value(guard.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: aws.String("app"), PolicyName: aws.String("p"), PolicyDocument: aws.String(onlyTenantA)}))(t)
	c.expect(t, 0, nil, []string{"--key", key}, "✓ KMS key", "· calls no longer failing:")
}

func (c clinic) mistakes(t *testing.T) {
	key := createKeys(t, c.Installation, 1, kms.CreateKeyInput{})[0]
	stranger, _ := user(t, c.Installation, "stranger", fmt.Sprintf(everythingBut, "kms:*"))
	sloppy, _ := user(t, c.Installation, "sloppy", onlyTenantA)
	encrypt(t, stranger, key, "a", 1, "AccessDenied")
	encrypt(t, sloppy, key, "a", 1, "")
	encrypt(t, sloppy, key, "b", 60, "AccessDenied")
	if _, err := c.KMS().Sign(t.Context(), &kms.SignInput{KeyId: &key, Message: []byte("x"), SigningAlgorithm: "ECDSA_SHA_256"}); err == nil {
		t.Fatal("a symmetric key signs")
	}
	c.expect(t, 0, nil, nil, "InvalidKeyUsageException", "rejected: 61 calls", "user/sloppy, user/stranger")

	encrypt(t, sloppy, key, "a", 1, "")
	encrypt(t, c.Config(), key, "a", 200, "")
	encrypt(t, sloppy, key, "b", 1, "AccessDenied")
	c.expect(t, 0, nil, []string{"--key", key}, "rejected:", "user/sloppy")
}

func (c clinic) inactiveAccessKey(t *testing.T) {
	key := createKeys(t, c.Installation, 1, kms.CreateKeyInput{})[0]
	web, _ := user(t, c.Installation, "web", onlyTenantA)
	id := must.Value(web.Credentials.Retrieve(t.Context()))(t).AccessKeyID
	guard := iam.NewFromConfig(c.guard, func(o *iam.Options) { o.Region = "us-east-1" })
	must.Value(guard.UpdateAccessKey(t.Context(), &iam.UpdateAccessKeyInput{UserName: new("web"), AccessKeyId: &id, Status: "Inactive"}))(t)
	c.expect(t, 0, nil, nil) // no client uses it
	encrypt(t, web, key, "a", 3, "UnrecognizedClientException")
	c.expect(t, 3, nil, nil, "inactive access key "+id+", which belongs to user/web", "3 calls failed with UnrecognizedClientException",
		"Do 1. user/guard deactivated "+id+" on", "leave it inactive", "aws iam update-access-key")
	c.undo(t)
	c.expect(t, 0, nil, nil, "no longer failing: At least 3 calls")
	encrypt(t, web, key, "a", 1, "")
}

// undo pastes the only step of the repair, which --fix must leave to a person.
func (c clinic) undo(t *testing.T) {
	t.Helper()
	out, _ := run(t, c.Installation, nil, "doctor", "--json")
	var found diagnosis.Report
	if err := json.Unmarshal([]byte(out), &found); err != nil || len(found.Clients.Repair) != 1 || found.Clients.Repair[0].Fixable {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Shell(t.TempDir(), found.Clients.Repair[0].Command, "")
}

func (c clinic) changedAlias(t *testing.T) {
	const name = "alias/till"
	keys := createKeys(t, c.Installation, 2, kms.CreateKeyInput{})
	must.Value(c.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: new(name), TargetKeyId: &keys[0]}))(t)
	till, _ := user(t, c.Installation, "till", `{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": "kms:Encrypt", "Resource": "arn:aws:kms:*:*:key/`+keys[0]+`"}]}`)
	encrypt(t, till, name, "a", 1, "")
	old := &kms.DecryptInput{KeyId: new(name)}
	old.CiphertextBlob = must.Value(c.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: new(name), Plaintext: []byte("x")}))(t).CiphertextBlob
	must.Value(c.KMS().Decrypt(t.Context(), old))(t)

	guard := kms.NewFromConfig(c.guard)
	must.Value(guard.UpdateAlias(t.Context(), &kms.UpdateAliasInput{AliasName: new(name), TargetKeyId: &keys[1]}))(t)
	visitor, _ := user(t, c.Installation, "visitor", fmt.Sprintf(everythingBut, "kms:*"))
	encrypt(t, visitor, name, "a", 1, "AccessDenied")
	c.expect(t, 0, nil, nil) // this caller never had the permission
	encrypt(t, till, name, "a", 2, "AccessDenied")
	if _, err := c.KMS().Decrypt(t.Context(), old); err == nil {
		t.Fatal("another key decrypts")
	}
	c.expect(t, 3, nil, nil, "stopped pointing to", "IncorrectKeyException", "Encrypt by user/till", "Do 1. user/guard moved "+name+" on", "aws kms update-alias")
	c.undo(t)
	encrypt(t, till, name, "a", 1, "")

	must.Value(guard.DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: new(name)}))(t)
	encrypt(t, till, name, "a", 1, "NotFoundException")
	c.expect(t, 3, nil, nil, "NotFoundException", "Do 1. user/guard deleted "+name+" on", "aws kms create-alias")
	c.undo(t)
	c.expect(t, 0, nil, nil)
	encrypt(t, till, name, "a", 1, "")
}
