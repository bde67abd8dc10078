//go:build long

package signin

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/must"
)

// A stored provider without a URL has no sign-in, but its tokens still open sessions.
func TestProviderWithoutURL(t *testing.T) {
	t.Parallel()
	c, ctx := newCompany(t), t.Context()
	c.storeWithoutURL()
	printed := c.change("add", "--group", "key-users=KeyUser", "--policy", "KeyUser=PowerUserAccess")
	contains(t, printed, "keyward admin sign-in add --issuer "+c.provider.Issuer+" --url")
	refused(c.Installation, "add", "--issuer", c.provider.Issuer, "--client-secret-file", saved(t, "a"))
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

	c.change("remove", "--group", "key-users")
	_, err := c.assume(token, "KeyUser")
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

	events["the log"] = c.Log()
	signature := token[strings.LastIndexByte(token, '.'):]
	for name, text := range events {
		if strings.Contains(text, signature) {
			t.Errorf("%s has the token", name)
		}
	}
}

func TestNewProviderNeedsURL(t *testing.T) {
	t.Parallel()
	c := newCompany(t)

	out := refused(c.Installation, "add", "--issuer", c.provider.Issuer, "--client-id", "keyward", "--group", "ops=Ops")
	contains(t, out, "--url")

	client := iam.NewFromConfig(c.Config())
	if all := must.Get(client.ListOpenIDConnectProviders(t.Context(), nil)).OpenIDConnectProviderList; len(all) > 0 {
		t.Errorf("the rejected command has created %s", *all[0].Arn)
	}
}
