//go:build long

package signin

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestSteps(t *testing.T) {
	t.Parallel()
	c, ctx := newCompany(t), t.Context()
	c.change("add", "--client-id", "keyward", "--group", "key-users=KeyUser", "--policy", "KeyUser=PowerUserAccess")
	key := must.Get(c.KMS().CreateKey(ctx, &kms.CreateKeyInput{})).KeyMetadata.KeyId

	c.provider.OverrideClaims(map[string]any{"email": "o'brien@example.com"})
	token := c.token("key-users")
	session := kms.NewFromConfig(must.Get(c.assume(token, "KeyUser")))
	encrypt := func() error {
		_, err := session.Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")})
		return err
	}
	if err := encrypt(); err != nil {
		t.Fatal(err)
	}

	for cause, claims := range map[string]map[string]any{
		`has the issuer "http://127.0.0.1:1" instead of`: {"iss": "http://127.0.0.1:1"},
		"Incorrect token audience":                       {"aud": "other"},
		"not issued to the client":                       {"azp": "other"},
		"The token expired at":                           {"exp": time.Now().Add(-time.Hour).Unix()},
		"nonce of another sign-in":                       {"nonce": "other"},
	} {
		c.provider.OverrideClaims(claims)
		_, err := c.redeem(c.code("ada"))
		contains(t, err, cause)
	}
	c.provider.OverrideClaims(nil)
	code := c.code("ada")
	must.Get(c.redeem(code))
	_, err := c.redeem(code)
	contains(t, err, "invalid_grant", "Sign in again")
	code = c.code("ada")
	code.CodeVerifier = new(strings.Repeat("v", 43))
	_, err = c.redeem(code)
	contains(t, err, "invalid_grant")
	contains(t, c.roles(c.token()), "ada@example.com has no role", `no group in its claim "groups"`)
	contains(t, c.roles(c.token("sales")), `has the groups ["sales"]`)

	code = c.code("ada")
	c.provider.Stop()
	_, err = c.redeem(code)
	contains(t, err, "cannot be reached", "use an access key")
	must.Get(c.KMS().Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")}))
	c.change("remove", "--group", "key-users")
	_, err = c.assume(token, "KeyUser")
	contains(t, err, "AccessDenied")
	if err := encrypt(); err != nil {
		t.Errorf("an open session: %v", err)
	}
	contains(t, c.change("revoke", "--person", "O'Brien@example.com"), "Sessions revoked: 1,")
	contains(t, encrypt(), "security token included in the request is invalid")

	events := map[string]string{}
	for pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(c.Config()), &cloudtrail.LookupEventsInput{}); pages.HasMorePages(); {
		for _, e := range must.Get(pages.NextPage(ctx)).Events {
			events[*e.EventName] += *e.CloudTrailEvent + "\n"
		}
	}
	contains(t, events["Encrypt"], "assumed-role/KeyUser/o=27brien@example.com", `"sourceIdentity":"o=27brien@example.com"`, "oidc-provider/"+c.host())
	contains(t, events["AssumeRoleWithWebIdentity"], `"person":"o'brien@example.com"`)
	contains(t, events["RevokeSessions"], `"person":"O'Brien@example.com"`, `"sessions":1`)
	contains(t, events["ListSignInRoles"], "ada@example.com has no role")
	events["the log"] = c.Log()
	for name, text := range events {
		for _, secret := range c.secrets {
			if strings.Contains(text, secret) {
				t.Errorf("%s has a code or a token", name)
			}
		}
	}
	if found := keywardtest.InFiles(t, c.Data, []byte(`{"type":"WebIdentityUser"}`)); len(found) > 0 {
		t.Errorf("calls of strangers are recorded in %s", found)
	}
}
