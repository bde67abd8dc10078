//go:build long

// Package signin tests the administrator's command and the server's side of a sign-in, with a real identity provider.
package signin

import (
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"golang.org/x/oauth2"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// contains checks that a text or an error has all parts.
func contains(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is missing in:\n%v", part, got)
		}
	}
}

// company is an installation and an identity provider.
type company struct {
	*keywardtest.Installation
	provider *providertest.Provider
	secrets  []string // codes and tokens so far
}

func newCompany(t *testing.T, flags ...string) *company {
	return &company{provider: providertest.Start(t), Installation: keywardtest.Start(t, keywardtest.Options{Args: append(flags, "--empty")})}
}

// admin runs `keyward admin sign-in`, and returns both streams.
func admin(i *keywardtest.Installation, args ...string) (string, error) {
	command := exec.CommandContext(i.T.Context(), i.Binary, append([]string{"admin", "sign-in"}, args...)...)
	command.Env = i.Env()
	out, err := command.CombinedOutput()
	return string(out), err
}

// change runs a command on the provider that must succeed.
func (c *company) change(verb string, args ...string) string {
	c.T.Helper()
	out, err := admin(c.Installation, append([]string{verb, "--issuer", c.provider.Issuer}, args...)...)
	if err != nil {
		c.T.Fatalf("%s %q: %v\n%s", verb, args, err, out)
	}
	return out
}

// refused runs a command that must fail.
func refused(i *keywardtest.Installation, args ...string) string {
	i.T.Helper()
	out, err := admin(i, args...)
	if err == nil {
		i.T.Errorf("%q succeeded:\n%s", args, out)
	}
	return out
}

func (c *company) unsigned() aws.Config {
	config := c.Config()
	config.Credentials = nil
	return config
}

func (c *company) call(operation string, in, out any) error {
	return operatorclient.New(c.unsigned()).Call(c.T.Context(), operation, in, out)
}

// code signs a person in at the provider, as the console does.
func (c *company) code(person string) *operator.RedeemSignInCodeInput {
	c.T.Helper()
	var offered operator.ListSignInProvidersOutput
	if err := c.call("ListSignInProviders", &operator.ListSignInProvidersInput{}, &offered); err != nil || len(offered.Providers) != 1 {
		c.T.Fatalf("providers: %v, %v", offered, err)
	}
	p := offered.Providers[0]
	var begun operator.BeginSignInOutput
	if err := c.call("BeginSignIn", &operator.BeginSignInInput{ProviderId: p.Id}, &begun); err != nil {
		c.T.Fatal(err)
	}
	client := oauth2.Config{ClientID: *p.ClientId, Scopes: p.Scopes, RedirectURL: c.Endpoint + "/console/", Endpoint: oauth2.Endpoint{AuthURL: *begun.AuthorizationEndpoint}}
	verifier, nonce := oauth2.GenerateVerifier(), oauth2.GenerateVerifier()
	code := c.provider.SignIn(client.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("nonce", nonce)), person).Query().Get("code")
	c.secrets = append(c.secrets, code, verifier)
	return &operator.RedeemSignInCodeInput{ProviderId: p.Id, Code: &code, CodeVerifier: &verifier, RedirectUri: &client.RedirectURL, Nonce: &nonce}
}

func (c *company) redeem(in *operator.RedeemSignInCodeInput) (string, error) {
	var out operator.RedeemSignInCodeOutput
	if err := c.call("RedeemSignInCode", in, &out); err != nil {
		return "", err
	}
	c.secrets = append(c.secrets, (*out.IdToken)[strings.LastIndexByte(*out.IdToken, '.'):])
	return *out.IdToken, nil
}

// token returns the ID token of Ada as a member of groups.
func (c *company) token(groups ...string) string {
	c.provider.SetPerson("ada", groups...)
	return must.Get(c.redeem(c.code("ada")))
}

// roles returns the names of a token's roles, or the refusal.
func (c *company) roles(token string) string {
	var out operator.ListSignInRolesOutput
	if err := c.call("ListSignInRoles", &operator.ListSignInRolesInput{IdToken: &token}, &out); err != nil {
		return err.Error()
	}
	var names []string
	for _, r := range out.Roles {
		names = append(names, *r.RoleName)
	}
	return strings.Join(names, " ")
}

func (c *company) hasRoles(token, want string) {
	c.T.Helper()
	if got := c.roles(token); got != want {
		c.T.Errorf("roles: %s, want %s", got, want)
	}
}

func (c *company) assume(token, role string) (aws.Config, error) {
	config := c.unsigned()
	out, err := sts.NewFromConfig(config).AssumeRoleWithWebIdentity(c.T.Context(), &sts.AssumeRoleWithWebIdentityInput{
		RoleArn: new("arn:aws:iam::111122223333:role/" + role), WebIdentityToken: &token,
	})
	if err == nil {
		config.Credentials = credentials.NewStaticCredentialsProvider(*out.Credentials.AccessKeyId, *out.Credentials.SecretAccessKey, *out.Credentials.SessionToken)
	}
	return config, err
}

// host returns the provider's issuer without its scheme.
func (c *company) host() string { return must.Get(url.Parse(c.provider.Issuer)).Host }
