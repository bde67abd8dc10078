package login

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"keyward/internal/services/identity/oidc"
)

// Provider is an OpenID Connect provider of an installation.
type Provider struct {
	ID   string // the issuer without its scheme
	Name string // safe to print

	// URL is the installation's own address if people sign in through it. The other fields are then empty.
	URL string `json:",omitempty"`

	// These describe the public client with which this machine signs in directly, as in version 0.4.0.
	Issuer   string
	ClientID string
	Scopes   []string
}

// Direct reports whether this machine gets the provider's tokens, and passes the ID token to the installation.
func (p Provider) Direct() bool { return p.URL == "" }

// Tokens are the result of a sign-in at a provider.
type Tokens struct {
	ID      Token // its signature, issuer, audience and nonce are verified; the installation checks its times
	Refresh Token // empty if the provider gives none
}

// Client calls a provider.
type Client struct {
	Provider
	endpoints oidc.Configuration
	verifier  *oidc.Verifier
}

var errNoIDToken = errors.New("the identity provider's response has no ID token")

// Connect reads the provider's configuration.
func (p Provider) Connect(ctx context.Context) (*Client, error) {
	if err := oidc.CheckIssuer(p.Issuer); err != nil {
		return nil, fmt.Errorf("%w: %q", err, p.Issuer)
	}
	c := &Client{Provider: p, verifier: oidc.NewVerifier(nil, time.Now)}
	var err error
	if c.endpoints, err = c.verifier.Configuration(ctx, p.Issuer); err != nil {
		return nil, p.explain(err)
	}
	return c, nil
}

// oauth returns the configuration and the context for package oauth2.
func (c *Client) oauth(ctx context.Context) (*oauth2.Config, context.Context) {
	config := &oauth2.Config{ClientID: c.ClientID, Scopes: c.Scopes, Endpoint: oauth2.Endpoint{
		AuthURL: c.endpoints.Authorization, DeviceAuthURL: c.endpoints.Device, TokenURL: c.endpoints.Token, AuthStyle: oauth2.AuthStyleInParams,
	}}
	return config, context.WithValue(ctx, oauth2.HTTPClient, newHTTPClient(nil))
}

// verify checks the ID token of an answer (OpenID Connect Core 1.0, section 3.1.3.7). The nonce is empty if the request had none.
func (c *Client) verify(ctx context.Context, answer *oauth2.Token, nonce string) (Tokens, error) {
	text, _ := answer.Extra("id_token").(string)
	if text == "" {
		return Tokens{}, errNoIDToken
	}
	token, err := oidc.Parse(text)
	if err != nil {
		return Tokens{}, fmt.Errorf("reading the ID token of %s: %w", c.Name, err)
	}
	if token.Issuer != c.Issuer {
		return Tokens{}, fmt.Errorf("the ID token has the issuer %q instead of %q", token.Issuer, c.Issuer)
	}
	claims, err := c.verifier.Verify(ctx, c.Issuer, token)
	switch {
	case err != nil:
		return Tokens{}, fmt.Errorf("verifying the ID token of %s: %w", c.Name, err)
	case !claims.Audience.Contains(c.ClientID):
		return Tokens{}, fmt.Errorf("the ID token has the audience %q instead of %q", claims.Audience, c.ClientID)
	case claims.AuthorizedParty != "" && claims.AuthorizedParty != c.ClientID:
		return Tokens{}, fmt.Errorf("the ID token was issued to the client %q instead of %q", claims.AuthorizedParty, c.ClientID)
	case nonce != "" && claims.Nonce != nonce:
		return Tokens{}, errors.New("the ID token has the nonce of another sign-in")
	}
	return Tokens{ID: Token(text), Refresh: Token(answer.RefreshToken)}, nil
}

// refresh redeems a refresh token. The answer has the next one, which may be the same.
func (c *Client) refresh(ctx context.Context, refreshToken Token) (*oauth2.Token, error) {
	config, ctx := c.oauth(ctx)
	answer, err := config.TokenSource(ctx, &oauth2.Token{RefreshToken: string(refreshToken)}).Token()
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refusal.ErrorCode == "invalid_grant" {
		return nil, fmt.Errorf("%w: %w", ErrEnded, c.explain(err))
	} else if err != nil {
		return nil, c.explain(err)
	}
	return answer, nil
}

// revoke makes a refresh token invalid at the provider (RFC 7009).
func (p Provider) revoke(ctx context.Context, refreshToken Token) error {
	c, err := p.Connect(ctx)
	if err != nil {
		return err
	}
	if c.endpoints.Revocation == "" {
		return fmt.Errorf("%s cannot revoke tokens", p.Name)
	}
	form := url.Values{"client_id": {p.ClientID}, "token": {string(refreshToken)}, "token_type_hint": {"refresh_token"}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoints.Revocation, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := newHTTPClient(nil).Do(request)
	if err != nil {
		return p.explain(err)
	}
	_ = response.Body.Close() // only the status counts
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with status %d", p.Name, response.StatusCode)
	}
	return nil
}

// explain names the cause of a failed request to the provider.
func (p Provider) explain(err error) error {
	who := fmt.Sprintf("the identity provider %s (%s)", p.Name, p.Issuer)
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		if refusal.ErrorCode == "" { // the body may be a whole page
			return fmt.Errorf("%s responded with status %d", who, refusal.Response.StatusCode)
		}
		return p.refusal(refusal.ErrorCode, refusal.ErrorDescription)
	}
	if wrong, ok := errors.AsType[*oidc.WrongIssuerError](err); ok {
		return fmt.Errorf("%s has the issuer %q; an administrator must register it with that issuer", who, wrong.Actual)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%s has a certificate from an unknown authority; add the CA to this machine's trust store", who)
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("%s cannot be reached: %w", who, failed.Err)
	}
	return fmt.Errorf("%s: %w", who, err)
}

// refusal returns the error for an error response (RFC 6749, sections 4.1.2.1 and 5.2).
func (p Provider) refusal(code, description string) error {
	err := fmt.Errorf("%s rejected the sign-in: %q", p.Name, strings.TrimSuffix(code+": "+description, ": "))
	if code == "invalid_client" || code == "unauthorized_client" {
		return fmt.Errorf("%w; an administrator must register %s there as a public client, and enable this flow for it", err, p.ClientID)
	}
	return err
}
