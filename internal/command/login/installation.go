package login

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/operator"
)

// requestTimeout limits each request to the installation or the provider.
const requestTimeout = 15 * time.Second

// Installation is a keyward that people sign in to. Its calls need no access key.
type Installation struct {
	Endpoint string
	Region   string
	CABundle string // the file with the certificates to trust instead of the system's, or ""
}

// Person is somebody who has at least one role.
type Person struct {
	SessionName string
	Roles       []Role
}

// Role is a role that a person may assume.
type Role struct{ Name, ARN string }

// Providers returns the installation's identity providers, and its first Region.
func (i Installation) Providers(ctx context.Context) (providers []Provider, region string, err error) {
	var out operator.ListSignInProvidersOutput
	err = i.call(ctx, "ListSignInProviders", &operator.ListSignInProvidersInput{}, &out)
	for _, p := range out.Providers {
		providers = append(providers, Provider{
			ID: aws.ToString(p.Id), Name: terminal.Visible(aws.ToString(p.Name)), Issuer: aws.ToString(p.Issuer), ClientID: aws.ToString(p.ClientId), Scopes: p.Scopes,
		})
	}
	for _, p := range out.InstallationProviders {
		providers = append(providers, Provider{ID: aws.ToString(p.Id), Name: terminal.Visible(aws.ToString(p.Name)), URL: aws.ToString(p.Url)})
	}
	return providers, aws.ToString(out.Region), err
}

// Person returns the subject of an ID token.
func (i Installation) Person(ctx context.Context, idToken Token) (Person, error) {
	var out operator.ListSignInRolesOutput
	err := i.call(ctx, "ListSignInRoles", &operator.ListSignInRolesInput{IdToken: aws.String(string(idToken))}, &out)
	p := Person{SessionName: aws.ToString(out.SessionName)}
	for _, r := range out.Roles {
		p.Roles = append(p.Roles, Role{aws.ToString(r.RoleName), aws.ToString(r.RoleArn)})
	}
	return p, err
}

// assume opens a session with STS's default duration, an hour.
func (i Installation) assume(ctx context.Context, idToken Token, roleARN, sessionName string) (Credentials, error) {
	config, err := i.config()
	if err != nil {
		return Credentials{}, err
	}
	out, err := sts.NewFromConfig(config).AssumeRoleWithWebIdentity(ctx, &sts.AssumeRoleWithWebIdentityInput{
		RoleArn: &roleARN, RoleSessionName: &sessionName, WebIdentityToken: aws.String(string(idToken)),
	})
	if err != nil {
		return Credentials{}, i.explain(err)
	}
	c := out.Credentials
	if c == nil {
		return Credentials{}, fmt.Errorf("the response from %s has no credentials", i.Endpoint)
	}
	return Credentials{1, aws.ToString(c.AccessKeyId), Token(aws.ToString(c.SecretAccessKey)), Token(aws.ToString(c.SessionToken)), aws.ToTime(c.Expiration)}, nil
}

func (i Installation) call(ctx context.Context, operation string, in, out any) error {
	config, err := i.config()
	if err != nil {
		return err
	}
	if err := operatorclient.New(config).Call(ctx, operation, in, out); err != nil {
		return i.explain(err)
	}
	return nil
}

func (i Installation) config() (aws.Config, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if i.CABundle != "" {
		text, err := os.ReadFile(i.CABundle)
		if err != nil {
			return aws.Config{}, fmt.Errorf("reading the endpoint's certificate: %w", err)
		}
		roots, err := usertext.Roots(text)
		if err != nil {
			return aws.Config{}, fmt.Errorf("the endpoint's certificate %s: %w", i.CABundle, err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return aws.Config{BaseEndpoint: &i.Endpoint, Region: i.Region, HTTPClient: newHTTPClient(transport)}, nil
}

// newHTTPClient returns a client that follows no redirect, which would take a token to another address.
func newHTTPClient(transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (i Installation) explain(err error) error {
	if refusal, ok := errors.AsType[smithy.APIError](err); ok {
		return fmt.Errorf("%s rejected the sign-in: %s: %s", i.Endpoint, terminal.Visible(refusal.ErrorCode()), terminal.Visible(refusal.ErrorMessage()))
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("keyward cannot be reached at %s: %w", i.Endpoint, failed.Err)
	}
	return fmt.Errorf("calling %s: %w", i.Endpoint, err)
}
