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
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/operator"
)

// requestTimeout limits each request to the installation.
const requestTimeout = 15 * time.Second

// Installation is a keyward that people sign in to. Its calls need no access key.
type Installation struct {
	Endpoint string
	Region   string
	CABundle string // the file with the certificates to trust instead of the system's, or ""
}

// Provider is an OpenID Connect provider of an installation.
type Provider struct {
	ID   string // the issuer without its scheme
	Name string // safe to print
	URL  string // the installation's own address; users cannot sign in if it is empty

	Issuer string `json:"-"` // set only if URL is empty, for the command that adds it
}

// Providers returns the installation's identity providers, and its first Region.
func (i Installation) Providers(ctx context.Context) (providers []Provider, region string, err error) {
	var out operator.ListSignInProvidersOutput
	err = i.call(ctx, "ListSignInProviders", &operator.ListSignInProvidersInput{}, &out)
	for _, p := range out.Providers {
		providers = append(providers, Provider{ID: aws.ToString(p.Id), Name: terminal.Visible(aws.ToString(p.Name)), Issuer: aws.ToString(p.Issuer)})
	}
	for _, p := range out.InstallationProviders {
		providers = append(providers, Provider{ID: aws.ToString(p.Id), Name: terminal.Visible(aws.ToString(p.Name)), URL: aws.ToString(p.Url)})
	}
	return providers, aws.ToString(out.Region), err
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
