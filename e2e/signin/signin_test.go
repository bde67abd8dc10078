//go:build long

// Package signin tests the administrator's command and the server's side of a sign-in, with a real identity provider.
package signin

import (
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"golang.org/x/oauth2"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/providertest"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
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

// storeWithoutURL registers the provider as releases up to 0.11.0 did without --url. Its tokens
// work with AssumeRoleWithWebIdentity.
func (c *company) storeWithoutURL() {
	c.T.Helper()
	client := iam.NewFromConfig(c.Config())

	_, err := client.CreateOpenIDConnectProvider(c.T.Context(), &iam.CreateOpenIDConnectProviderInput{
		Url: &c.provider.Issuer, ClientIDList: []string{providertest.ClientID},
	})
	if _, exists := errors.AsType[*types.EntityAlreadyExistsException](err); !exists {
		must.Do(c.T, err)
	}

	must.Get(client.TagOpenIDConnectProvider(c.T.Context(), &iam.TagOpenIDConnectProviderInput{
		OpenIDConnectProviderArn: new("arn:aws:iam::111122223333:oidc-provider/" + c.host()),
		Tags: []types.Tag{
			{Key: new(signin.TagClient), Value: new(providertest.ClientID)},
			{Key: new(signin.TagScopes), Value: new("openid email profile groups")},
		},
	}))
}

// token gets the ID token of Ada as a member of groups from the provider.
func (c *company) token(groups ...string) string {
	c.T.Helper()
	c.provider.SetPerson("ada", groups...)

	endpoints := must.Get(oidc.NewVerifier(nil, time.Now).Configuration(c.T.Context(), c.provider.Issuer))
	client := oauth2.Config{
		ClientID:    providertest.ClientID,
		Scopes:      []string{"openid", "email", "profile", "groups"},
		RedirectURL: c.Endpoint + "/console/",
		Endpoint:    oauth2.Endpoint{AuthURL: endpoints.Authorization, TokenURL: endpoints.Token, AuthStyle: oauth2.AuthStyleInParams},
	}

	verifier := oauth2.GenerateVerifier()
	back := c.provider.SignIn(client.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)), "ada")
	tokens := must.Get(client.Exchange(c.T.Context(), back.Query().Get("code"), oauth2.VerifierOption(verifier)))
	return tokens.Extra("id_token").(string)
}

// hasRoles checks which of the account's roles a token can assume.
func (c *company) hasRoles(token string, want ...string) {
	c.T.Helper()

	var got []string
	for _, role := range must.Get(iam.NewFromConfig(c.Config()).ListRoles(c.T.Context(), nil)).Roles {
		if _, err := c.assume(token, *role.RoleName); err == nil {
			got = append(got, *role.RoleName)
		}
	}

	if !slices.Equal(got, want) {
		c.T.Errorf("roles: %q, want %q", got, want)
	}
}

// refusal returns the error of an attempt to assume the role Ops.
func (c *company) refusal(token string) error {
	_, err := c.assume(token, "Ops")
	return err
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
