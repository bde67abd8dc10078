//go:build long

package recorded

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

// user creates a user without policies, and returns its access key.
func (c *comparison) user(name string) aws.CredentialsProvider {
	c.Helper()
	api := iam.NewFromConfig(c.config)
	must.Get(api.CreateUser(c.Context(), &iam.CreateUserInput{UserName: &name}))
	key := must.Get(api.CreateAccessKey(c.Context(), &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
}

func comparePermissions(c *comparison) {
	key, stranger := c.symmetric(), c.by(c.user("stranger"))
	denied := func(action string) string {
		return "400 AccessDeniedException: User: arn:aws:iam::" + account + ":user/stranger is not authorized to perform: kms:" + action +
			" on resource: " + *key.Arn + " because no identity-based policy allows the kms:" + action + " action"
	}
	encrypt := &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x")}
	blob := must.Get(kms.NewFromConfig(c.config).Encrypt(c.Context(), encrypt)).CiphertextBlob
	stranger.same("a caller without permission", encrypt, denied("Encrypt"))
	stranger.same("a caller without permission", &kms.DecryptInput{CiphertextBlob: blob}, denied("Decrypt"))
	stranger.same("a caller without permission", &kms.CreateGrantInput{KeyId: key.KeyId, GranteePrincipal: aws.String(root), Operations: encrypts}, denied("CreateGrant"))

	context := map[string]string{"purpose": "invoice"}
	grant := c.must(&kms.CreateGrantInput{
		KeyId: key.KeyId, GranteePrincipal: aws.String(userARN + "stranger"), Operations: encrypts, Constraints: &types.GrantConstraints{EncryptionContextEquals: context},
	}).(*kms.CreateGrantOutput)
	granted := &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x"), GrantTokens: []string{*grant.GrantToken}, EncryptionContext: map[string]string{"purpose": "other"}}
	stranger.same("another encryption context than the grant's", granted, denied("Encrypt"))
	stranger.same("an operation that the grant lacks", &kms.DecryptInput{CiphertextBlob: blob, GrantTokens: granted.GrantTokens}, denied("Decrypt"))
	compareKeyPolicyDecisions(c, stranger)
}

// compareKeyPolicyDecisions compares refusals because of a key policy, although the caller's own policies allow the calls.
func compareKeyPolicyDecisions(c, stranger *comparison) {
	c.must(&iam.PutUserPolicyInput{UserName: aws.String("stranger"), PolicyName: aws.String("all"), PolicyDocument: aws.String(allowAll)})
	key := c.key(kms.CreateKeyInput{Policy: aws.String(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":"` + root + `"},"Action":["kms:Create*","kms:Describe*","kms:Put*","kms:Decrypt","kms:GenerateDataKey"],"Resource":"*"},
		{"Effect":"Deny","Principal":{"AWS":"*"},"Action":"kms:GenerateDataKey","Resource":"*","Condition":{"StringNotEquals":{"kms:EncryptionContext:tenant":"a"}}}]}`)})
	denied := func(action, reason string) string {
		return "400 AccessDeniedException: User: " + userARN + "stranger is not authorized to perform: kms:" + action + " on resource: " + *key.Arn + " " + reason
	}
	stranger.same("an action that the key policy does not delegate to the account", &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x")},
		denied("Encrypt", "because no resource-based policy allows the kms:Encrypt action"))
	data := &kms.GenerateDataKeyInput{KeyId: key.KeyId, KeySpec: types.DataKeySpecAes256, EncryptionContext: map[string]string{"tenant": "b"}}
	stranger.same("an encryption context that the key policy denies", data, denied("GenerateDataKey", "with an explicit deny in a resource-based policy"))
}
