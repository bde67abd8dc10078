//go:build long

package access

import (
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestKeyAccessCommand(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	run := func(script string) string {
		out := i.Shell(t.TempDir(), script, "")
		return strings.Join(strings.Fields(out), " ")
	}

	keys := i.KMS()
	key := must.Value(keys.CreateKey(ctx, &kms.CreateKeyInput{}))(t).KeyMetadata
	must.Value(keys.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new("alias/billing"), TargetKeyId: key.KeyId}))(t)
	keywardtest.WantTexts(t, run("keyward admin key access alias/billing"), *key.Arn, "No requests.")

	// The last user is on the second page of principals.
	users := iam.NewFromConfig(i.Config())
	var grantee *string
	for n := range 100 {
		grantee = must.Value(users.CreateUser(ctx, &iam.CreateUserInput{UserName: new("app" + strconv.Itoa(n))}))(t).User.Arn
	}
	must.Value(keys.CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId:            key.KeyId,
		GranteePrincipal: grantee,
		Operations:       []types.GrantOperation{types.GrantOperationDecrypt},
		Constraints:      &types.GrantConstraints{EncryptionContextSubset: map[string]string{"team": "billing"}},
	}))(t)
	for range 2 {
		must.Value(keys.Encrypt(ctx, &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("invoice")}))(t)
	}
	must.Value(keys.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: key.KeyId}))(t)

	for _, command := range []string{
		"keyward admin key access " + *key.KeyId,
		"AWS_REGION=ap-south-1 keyward admin key access " + *key.Arn,
	} {
		keywardtest.WantTexts(t, run(command), "Aliases: alias/billing", "will be deleted at",
			"user/app99 grant", "Decrypt (conditional)", "user/admin Encrypt 2 0")
	}

	keywardtest.WantTexts(t, run("keyward admin key access alias/billing --json"),
		`"aliases": [ "alias/billing" ]`, `"principalArn": "`+*grantee, `"operation": "Encrypt"`)
	keywardtest.WantTexts(t, run("fails keyward admin key access alias/missing 2>&1"), "NotFoundException")
}
