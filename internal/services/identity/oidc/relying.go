package oidc

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"keyward/internal/base/secret"
)

// Client is the installation as a client of a provider, a relying party in the words of OpenID Connect.
type Client struct {
	Issuer, ID, RedirectURI string
	Scopes                  []string
	Secret                  secret.Bytes // empty for a public client
	Post                    bool         // try client_secret_post before client_secret_basic
	GroupsClaim             string       // dots join the names of nested claims
	SkipUserinfo            bool
}

// Attempt has the random values that tie a provider's answer to one sign-in.
type Attempt struct {
	State, Nonce, Verifier string
	Login                  bool // the provider must ask who signs in, even if the browser has a session there
}

// Identity is a provider's verified statement about a person. Its JSON form lacks the refresh token.
type Identity struct {
	// Claims come from the ID token, completed from the userinfo. FromUserinfo names the userinfo's claims. The groups claim stays
	// in this list after the userinfo has dropped it.
	Claims       json.RawMessage `json:"claims"`
	FromUserinfo []string        `json:"fromUserinfo,omitempty"`
	RefreshToken secret.Bytes    `json:"-"` // empty if the provider has issued none
}

// OfflineAccess is the scope that requests a refresh token (OpenID Connect Core 1.0, section 11).
const OfflineAccess = "offline_access"

// Google is Google's issuer. It has a parameter instead of OfflineAccess ("OpenID Connect" in Google's identity documentation, "Refresh tokens").
const Google = "https://accounts.google.com"

// AuthorizationURL returns the address at which a person signs in.
func (v *Verifier) AuthorizationURL(ctx context.Context, c Client, a Attempt) (string, error) {
	provider, err := v.Configuration(ctx, c.Issuer)
	if err != nil {
		return "", err
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)}
	for name, values := range promptOf(c, a.Login) {
		options = append(options, oauth2.SetAuthURLParam(name, values[0]))
	}
	config := oauth2.Config{ClientID: c.ID, RedirectURL: c.RedirectURI, Scopes: c.Scopes, Endpoint: oauth2.Endpoint{AuthURL: provider.Authorization}}
	return config.AuthCodeURL(a.State, options...), nil
}

// promptOf returns the parameters that request a refresh token, and a new login. The standard demands prompt=consent with OfflineAccess. Entra ID
// does not, and with it stops everybody who may not consent to applications, even after an administrator has.
func promptOf(c Client, login bool) url.Values {
	google := c.Issuer == Google
	entra := strings.HasPrefix(c.Issuer, "https://login.microsoftonline.") || strings.HasPrefix(c.Issuer, "https://sts.windows.net/")
	var prompts []string
	switch {
	case login && google: // Google has no "login"
		prompts = append(prompts, "select_account")
	case login:
		prompts = append(prompts, "login")
	}
	offlineNeedsConsent := slices.Contains(c.Scopes, OfflineAccess) && !entra
	if google || offlineNeedsConsent {
		prompts = append(prompts, "consent")
	}
	parameters := url.Values{}
	if prompts != nil {
		parameters.Set("prompt", strings.Join(prompts, " "))
	}
	if google {
		parameters.Set("access_type", "offline")
	}
	return parameters
}

// Exchange redeems the code in a provider's answer, which is the query of the redirect URI. The caller checks the answer's state before, and
// the claims' times afterwards. Each call sends requests to the provider, so the caller must limit them.
func (v *Verifier) Exchange(ctx context.Context, c Client, a Attempt, answer url.Values) (*Identity, error) {
	provider, err := v.Configuration(ctx, c.Issuer)
	switch {
	case err != nil:
		return nil, err
	case answer.Has("iss") && answer.Get("iss") != c.Issuer: // RFC 9207, section 2.4
		return nil, &AnswerError{"specifies a different issuer"}
	case answer.Has("error"):
		return nil, errorOf(answer.Get("error"))
	case provider.AnswersWithIssuer && !answer.Has("iss"):
		return nil, &AnswerError{"does not specify its issuer"}
	case answer.Get("code") == "":
		return nil, &AnswerError{"has no code"}
	}
	tokens, _, err := v.requestTokens(ctx, c, provider, func(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
		return config.Exchange(ctx, answer.Get("code"), oauth2.VerifierOption(a.Verifier))
	})
	if err != nil {
		return nil, err
	}
	claims, err := v.idToken(ctx, c, tokens)
	switch {
	case err != nil:
		return nil, err
	case claims == nil:
		return nil, &AnswerError{"has no ID token"}
	case claims.Nonce != a.Nonce:
		return nil, &AnswerError{"has the nonce of another sign-in"}
	}
	all, err := claimsIn(claims.JSON)
	if err != nil {
		return nil, err
	}
	return v.complete(ctx, c, provider, all, tokens, nil)
}

// Refresh asks the provider about a person again. The claims keep the time of the sign-in as iat. If a step fails after the provider has accepted
// the refresh token, Refresh returns the old claims with the next token, and the error: the old token may no longer work.
func (v *Verifier) Refresh(ctx context.Context, c Client, old *Identity) (*Identity, error) {
	provider, err := v.Configuration(ctx, c.Issuer)
	if err != nil {
		return nil, err
	}
	tokens, _, err := v.requestTokens(ctx, c, provider, func(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
		return config.TokenSource(ctx, &oauth2.Token{RefreshToken: string(old.RefreshToken.Expose())}).Token()
	})
	if err != nil {
		return nil, err
	}
	var next *Identity
	all, err := v.renewedClaims(ctx, c, old, tokens)
	if err == nil {
		next, err = v.complete(ctx, c, provider, all, tokens, old)
	}
	if err != nil {
		return &Identity{old.Claims, old.FromUserinfo, secret.FromString(tokens.RefreshToken)}, err
	}
	return next, nil
}

// renewedClaims returns the claims of a new ID token. A provider need not send one (OpenID Connect Core 1.0, section 12.2). Then the old claims
// remain, except those that the userinfo must confirm.
func (v *Verifier) renewedClaims(ctx context.Context, c Client, old *Identity, tokens *oauth2.Token) (claimSet, error) {
	before, err := claimsIn(old.Claims)
	if err != nil {
		return nil, err
	}
	claims, err := v.idToken(ctx, c, tokens)
	switch {
	case err != nil:
		return nil, err
	case claims == nil:
		for _, name := range old.FromUserinfo {
			delete(before, name)
		}
		return before, nil
	case claims.Subject != before.text("sub"):
		return nil, &AnswerError{"is for a different user"}
	}
	after, err := claimsIn(claims.JSON)
	if err == nil {
		after["iat"] = before["iat"]
	}
	return after, err
}

// idToken verifies the ID token among tokens. It returns nil if there is none.
func (v *Verifier) idToken(ctx context.Context, c Client, tokens *oauth2.Token) (*Claims, error) {
	text, _ := tokens.Extra("id_token").(string)
	if text == "" {
		return nil, nil
	}
	claims, err := v.verifyText(ctx, c.Issuer, text)
	if err == nil && !claims.IssuedTo(c.ID) {
		return nil, &AnswerError{"has an ID token for another client"}
	}
	return claims, err
}

func (v *Verifier) verifyText(ctx context.Context, issuer, text string) (*Claims, error) {
	token, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("reading the provider's token: %w", err)
	}
	return v.Verify(ctx, issuer, token)
}

// CheckClient sends a made-up code, and reports whether the provider needed the secret in the form. It returns a *ClientError if the provider
// rejects the client. Success does not prove the secret, because some providers look at the code first.
func (v *Verifier) CheckClient(ctx context.Context, c Client) (post bool, err error) {
	provider, err := v.Configuration(ctx, c.Issuer)
	if err != nil {
		return false, err
	}
	_, post, err = v.requestTokens(ctx, c, provider, func(ctx context.Context, config *oauth2.Config) (*oauth2.Token, error) {
		return config.Exchange(ctx, rand.Text(), oauth2.VerifierOption(oauth2.GenerateVerifier()))
	})
	if _, refused := errors.AsType[*RefusedError](err); refused {
		return post, nil
	}
	return post, err
}

// tokenRequest sends one request to a token endpoint.
type tokenRequest func(context.Context, *oauth2.Config) (*oauth2.Token, error)

// requestTokens sends a request with the client's credentials, and reports whether these were in the form. Providers announce both ways to send a
// secret, but many allow each client only one. The library's own detection would also repeat a request after a timeout, and so use a code twice.
func (v *Verifier) requestTokens(ctx context.Context, c Client, provider Configuration, send tokenRequest) (_ *oauth2.Token, post bool, _ error) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, v.direct())
	try := func(post bool) (*oauth2.Token, error) {
		endpoint := oauth2.Endpoint{TokenURL: provider.Token, AuthStyle: oauth2.AuthStyleInHeader}
		if post || c.Secret.Empty() {
			endpoint.AuthStyle = oauth2.AuthStyleInParams
		}
		tokens, err := send(ctx, &oauth2.Config{ClientID: c.ID, ClientSecret: string(c.Secret.Expose()), RedirectURL: c.RedirectURI, Endpoint: endpoint})
		return tokens, tokenError(provider.Token, err)
	}
	tokens, err := try(c.Post)
	if rejection, ok := errors.AsType[*ClientError](err); !ok || rejection.IsAboutScopes() || c.Secret.Empty() {
		return tokens, c.Post, err
	}
	tokens, err = try(!c.Post)
	return tokens, !c.Post, err
}

// direct returns a client that follows no redirects, because they would take codes, tokens and secrets to other addresses.
func (v *Verifier) direct() *http.Client {
	direct := *v.client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &direct
}
