//go:build long

package signin

import (
	"crypto/rand"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/operator"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/identity/signin"
	"keyward/internal/storage/postgrestest"
)

// saved returns a file with a text.
func saved(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "saved")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// signInAda signs Ada in at the provider, and returns her laptop with the installation's next page.
func (c *company) signInAda() (*oauthtest.Laptop, oauthtest.Page) {
	c.T.Helper()
	l := oauthtest.NewLaptop(c.T, c.Endpoint, time.Now)
	return l, l.Open(c.provider.SignIn(l.BeginUntil(c.provider.Issuer+"/").String(), "ada").String())
}

// adasLaptop returns a laptop that is signed in.
func (c *company) adasLaptop() *oauthtest.Laptop {
	c.T.Helper()
	l, question := c.signInAda()
	c.succeeds(l.Redeem(l.Submit(question, "yes", "").Answer().Get("code")))
	return l
}

func (c *company) succeeds(answer oauthtest.Tokens) {
	c.T.Helper()
	if answer.Status != http.StatusOK {
		c.T.Fatalf("%d %s: %s", answer.Status, answer.Error, answer.Message)
	}
}

// TestClientWithASecret uses a provider that needs a secret, and has the groups only in a nested claim of its userinfo.
func TestClientWithASecret(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	c.provider.UseThinTokens()
	c.provider.SetClaims("ada", map[string]any{"realm_access": map[string]any{"roles": []string{"ops"}}})
	redirect := signin.RedirectURI(c.Endpoint, c.host())
	client := []string{"add", "--issuer", c.provider.Issuer, "--client-id", providertest.BasicClientID}
	contains(t, refused(c.Installation, "add", "--issuer", c.provider.Issuer, "--url", c.Endpoint), "needs --client-id", redirect)
	for cause, args := range map[string][]string{
		"unencrypted":                       {"--url", "http://kms.example.com"},
		"without a secret (invalid_client)": {"--url", c.Endpoint},
		"with this secret (invalid_client)": {"--url", c.Endpoint, "--client-secret-file", saved(t, "wrong")},
		"is empty":                          {"--url", c.Endpoint, "--client-secret-file", saved(t, "\n")},
		"is JSON":                           {"--url", c.Endpoint, "--client-secret-file", saved(t, `{"web":{"client_secret":"a"}}`)},
		"several lines":                     {"--url", c.Endpoint, "--client-secret-file", saved(t, "keyward\na\n")},
	} {
		contains(t, refused(c.Installation, append(client, args...)...), cause)
	}
	if all := must.Get(iam.NewFromConfig(c.Config()).ListOpenIDConnectProviders(t.Context(), nil)).OpenIDConnectProviderList; len(all) > 0 {
		t.Errorf("a refused command has created %s", *all[0].Arn)
	}

	printed := c.change("add", "--url", c.Endpoint+"/", "--client-id", providertest.BasicClientID, "--groups-claim", "realm_access.roles", "--group", "ops=Ops",
		"--client-secret-file", saved(t, "\ufeff"+providertest.ClientSecret+" \r\n\r\n"))
	contains(t, printed, "with an encrypted secret", "Registered the provider", "\n  "+redirect+"\n")
	contains(t, refused(c.Installation, append(client, "--client-secret-file", saved(t, "wrong"))...), "rejects the client") // and keeps the secret
	if out := c.change("add", "--url", c.Endpoint, "--group", "ops=Ops"); !strings.HasPrefix(out, "\nRegister only this redirect URI") {
		t.Errorf("the repetition changed something:\n%s", out)
	}
	listed := must.Get(admin(c.Installation, "list"))
	contains(t, listed, "secret:       sealed", "redirect URI: "+redirect, "groups offline_access", "ops=Ops")
	earlier := c.adasLaptop()
	c.change("add", "--url", c.Endpoint)
	c.succeeds(earlier.Renew())

	for _, id := range []string{providertest.PostClientID, providertest.BasicClientID, providertest.PostClientID} {
		c.change("add", "--client-id", id, "--client-secret-file", saved(t, providertest.ClientSecret))
		if id == providertest.BasicClientID {
			contains(t, earlier.Renew(), "TOKEN_EXPIRED") // it does not return with its client
		}
	}
	leaving, waiting := c.adasLaptop(), c.adasLaptop()
	c.provider.Stop()
	contains(t, waiting.Renew(), "InternalServerException", "The identity provider "+c.provider.Issuer+" cannot be reached")
	c.provider.Resume()
	c.provider.SetClaims("ada", map[string]any{})
	contains(t, leaving.Renew(), "TOKEN_EXPIRED", `no group in its claim "realm_access.roles"`)

	contains(t, c.change("remove"), "Deleted the provider")
	contains(t, refused(c.Installation, "add", "--issuer", c.provider.Issuer, "--url", c.Endpoint, "--client-id", providertest.PostClientID), "without a secret")
	var events string
	for pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(c.Config()), &cloudtrail.LookupEventsInput{}); pages.HasMorePages(); {
		for _, e := range must.Get(pages.NextPage(t.Context())).Events {
			events += *e.CloudTrailEvent
		}
	}
	contains(t, events, `"eventName":"PutSignInClient"`)
	part := providertest.ClientSecret[:9] // JSON escapes the rest
	if found := keywardtest.InFiles(t, c.Data, []byte(part)); found != nil || strings.Contains(printed+listed+events+c.Log(), part) {
		t.Errorf("the secret is in the output, an event, the log or the files %q", found)
	}
}

// TestUserinfo uses a provider whose ID tokens keep the groups of the sign-in, and later have no groups.
func TestUserinfo(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	c.change("add", "--url", c.Endpoint, "--client-id", "keyward", "--group", "ops=Ops")
	c.provider.SetPerson("ada", "ops")
	c.provider.OverrideClaims(map[string]any{"groups": []string{"ops"}})
	first, second := c.adasLaptop(), c.adasLaptop()
	c.provider.SetPerson("ada", "alumni")
	contains(t, first.Renew(), "TOKEN_EXPIRED", "alumni")

	c.change("add", "--no-userinfo")
	c.change("add", "--name", "Example") // keeps the setting
	contains(t, must.Get(admin(c.Installation, "list")), "userinfo:     skip")
	c.succeeds(second.Renew())

	c.provider.OverrideClaims(nil)
	c.provider.UseThinTokens()
	c.provider.SetPerson("ada", "ops")
	_, page := c.signInAda()
	contains(t, page.Text, "has no role")
	c.change("add", "--userinfo")
	c.adasLaptop()
}

// TestAddURL repairs a provider without a URL with the doctor's command.
func TestAddURL(t *testing.T) {
	t.Parallel()
	c, ctx := newCompany(t), t.Context()
	client, provider := iam.NewFromConfig(c.Config()), "arn:aws:iam::111122223333:oidc-provider/"+c.host()
	c.storeWithoutURL()
	c.change("add", "--group", "ops=Ops")
	token := c.token("ops")
	tagger := must.Get(c.assume(token, "Ops"))

	doctor := func() string { return c.Shell(t.TempDir(), "keyward doctor || true", "") }
	report := doctor()
	contains(t, strings.Join(strings.Fields(report), " "), signin.RedirectURI(c.Endpoint, c.host()))
	command := regexp.MustCompile(`keyward admin sign-in add(.*\\\n)*.*`).FindString(report)
	contains(t, c.Shell(t.TempDir(), command, ""), "Stored the client keyward without a secret", "now request the scope offline_access")
	if report := doctor(); strings.Contains(report, "sign-in add") {
		t.Errorf("after the move: %s", report)
	}
	contains(t, must.Get(admin(c.Installation, "list")), "openid email profile groups offline_access")

	// Neither tags nor the permission to change them lead back, or to another client.
	const mayTag = `{"Statement":{"Effect":"Allow","Action":["iam:*agOpenIDConnectProvider","keyward:*"],"Resource":"*"}}`
	must.Get(client.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: new("Ops"), PolicyName: new("tag"), PolicyDocument: new(mayTag)}))
	must.Get(iam.NewFromConfig(tagger).TagOpenIDConnectProvider(ctx, &iam.TagOpenIDConnectProviderInput{
		OpenIDConnectProviderArn: &provider, Tags: []types.Tag{{Key: new(signin.TagClient), Value: new("other")}},
	}))
	put := operator.PutSignInClientInput{Issuer: &c.provider.Issuer, ClientId: new("keyward"), Url: new("https://other.example.com")}
	contains(t, operatorclient.New(tagger).Call(ctx, "PutSignInClient", &put, nil), "AccessDenied")
	contains(t, operatorclient.New(tagger).Call(ctx, "DeleteSignInClient", &operator.DeleteSignInClientInput{ProviderId: new(c.host())}, nil), "AccessDenied")
	const moved = "through the installation"
	_, err := c.assume(token, "Ops")
	contains(t, err, moved, "keyward login "+c.Endpoint)
	earlier := c.adasLaptop()
	contains(t, c.change("add", "--url", "https://kms.example.com"), "Sessions from the previous URL "+c.Endpoint+" can no longer be renewed")
	c.change("add", "--url", c.Endpoint)
	contains(t, earlier.Renew(), "TOKEN_EXPIRED")
	l := c.adasLaptop()

	// A provider that programs use too stays in IAM, but the tokens of people do not become those of programs.
	must.Get(client.AddClientIDToOpenIDConnectProvider(ctx, &iam.AddClientIDToOpenIDConnectProviderInput{OpenIDConnectProviderArn: &provider, ClientID: new("jobs")}))
	contains(t, c.change("remove"), "IAM keeps the provider")
	contains(t, l.Renew(), "TOKEN_EXPIRED")
	_, err = c.assume(token, "Ops")
	contains(t, err, "Incorrect token audience")
	if out := must.Get(admin(c.Installation, "list")); out != "" {
		t.Errorf("after the removal: %s", out)
	}
}

// TestPermissionsOfScripts runs the commands of a script for version 0.4.0 with the permissions that it needed there.
func TestPermissionsOfScripts(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	client := iam.NewFromConfig(c.Config())
	c.storeWithoutURL()
	c.change("add", "--group", "ops=Ops")
	key := must.Get(must.Get(c.assume(c.token("ops"), "Ops")).Credentials.Retrieve(t.Context()))
	allow := func(name, actions string) {
		must.Get(client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
			RoleName: new("Ops"), PolicyName: &name, PolicyDocument: new(`{"Statement":{"Effect":"Allow","Action":[` + actions + `],"Resource":"*"}}`),
		}))
	}
	script := func(issuer, more string) string {
		return c.Shell(t.TempDir(), "export AWS_ACCESS_KEY_ID="+key.AccessKeyID+" AWS_SECRET_ACCESS_KEY="+key.SecretAccessKey+" AWS_SESSION_TOKEN="+key.SessionToken+
			"\nkeyward admin sign-in add --client-id keyward --group new=Ops --issuer "+issuer+more, "")
	}
	allow("groups", `"iam:GetOpenIDConnectProvider","iam:ListRoles","iam:UpdateAssumeRolePolicy"`)
	moved := oauthtest.NewProvider(t, time.Now).Issuer
	must.Get(admin(c.Installation, "add", "--issuer", moved, "--client-id", "keyward", "--url", c.Endpoint))
	contains(t, script(c.provider.Issuer, ""), "Changed the role Ops")
	contains(t, script(moved, " 2>&1 || true"), "iam:ListOpenIDConnectProviders")
	allow("list", `"iam:ListOpenIDConnectProviders"`)
	contains(t, script(moved, ""), "Changed the role Ops")
}

// TestSecretSurvives takes a client secret through a rotation of the root key and a restore into the other kind of database.
func TestSecretSurvives(t *testing.T) {
	t.Parallel()
	database, sealKey := postgrestest.Database(t, ""), saved(t, (rand.Text() + rand.Text())[:32])
	c := &company{Installation: keywardtest.Nodes(t, database, 1, keywardtest.Options{Seal: sealKey})[0], provider: providertest.Start(t)}
	c.provider.SetPerson("ada", "ops")
	add := []string{"--url", c.Endpoint, "--client-id", providertest.BasicClientID, "--client-secret-file", saved(t, providertest.ClientSecret), "--group", "ops=Ops"}
	c.change("add", add...)

	dir := t.TempDir()
	out := c.Shell(dir, `keyward admin rotate-root-key
		keyward admin replace-secrets 2>&1
		keyward admin backup --to b.kwb --database "$DATABASE" --seal-key "$SEAL_KEY"
		keyward admin sign-in add --issuer `+c.provider.Issuer+` --url https://kms.example.com
		keyward admin restore b.kwb --data data --seal-key "$SEAL_KEY" --original "$DATABASE" --allow-revoked-access 2>&1`, "")
	contains(t, out, "The client secret at "+c.host()+" still works", "sign-in client at "+c.host())
	restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "data"), Args: []string{"--seal-key", sealKey}})
	c = &company{Installation: restored, provider: c.provider}
	contains(t, c.change("add", "--url", c.Endpoint), "with an encrypted secret")
	c.succeeds(c.adasLaptop().Renew())
}
