package sts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"

	"keyward/internal/base/fault"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// This file has the provider's side of a sign-in through the installation. The provider's tokens never leave the installation, and none that a
// caller presents is accepted: any server to which a person has signed in by mistake could present it.

func errOnlyThroughInstallation(address string) error {
	return invalidToken("Sign-in with this identity provider now goes through the installation, "+
		"which no longer accepts the provider's tokens directly. Sign in again with a current release of keyward: "+
		"keyward login %s", address)
}

// RedirectURI returns the address to which the provider sends browsers back, if people sign in through the installation.
func (p Provider) RedirectURI() string { return signin.RedirectURI(p.URL, p.ID) }

// registered returns a provider with which people sign in through the installation.
func (s *SignIn) registered(ctx context.Context, id string) (Provider, error) {
	p, err := s.provider(ctx, id)
	if err == nil && p.URL == "" {
		return Provider{}, errNoProvider(id)
	}
	return p, err
}

// client returns a registered provider, and the installation's client there.
func (s *SignIn) client(ctx context.Context, id string) (p Provider, c oidc.Client, err error) {
	if p, err = s.registered(ctx, id); err != nil {
		return p, c, err
	}
	c = oidc.Client{
		Issuer: p.Issuer, ID: p.Client, RedirectURI: p.RedirectURI(), Scopes: p.Scopes, Post: p.record.Registration.Post,
		GroupsClaim: p.GroupsClaim, SkipUserinfo: p.Userinfo == signin.SkipUserinfo,
	}
	c.Secret, err = s.sessions.ClientSecret(p.record)
	return p, c, err
}

// AuthorizationURL returns the address at which a person signs in with a provider.
func (s *SignIn) AuthorizationURL(ctx context.Context, id string, a oidc.Attempt) (string, error) {
	p, client, err := s.client(ctx, id)
	if err != nil {
		return "", err
	}
	address, err := s.sessions.verifier(p.record).AuthorizationURL(ctx, client, a)
	return address, relyingFault(p, err)
}

// Exchange returns the person whom a provider's answer names. The caller checks the answer's state, and limits the rate of calls.
func (s *SignIn) Exchange(ctx context.Context, id string, a oidc.Attempt, answer url.Values) (*oidc.Identity, error) {
	p, client, err := s.client(ctx, id)
	if err != nil {
		return nil, err
	}
	who, err := s.sessions.verifier(p.record).Exchange(ctx, client, a, answer)
	switch rejection, rejected := errors.AsType[*oidc.ClientError](err); {
	case answer.Has("error"): // anybody can write that into the address
	case rejected && rejection.Reason != "invalid_client": // the caller's code may be the cause
		if _, failed := s.sessions.verifier(p.record).CheckClient(ctx, client); failed != nil {
			s.noteClient(p.record, failed)
		}
	default:
		s.noteClient(p.record, err)
	}
	if err != nil {
		return nil, relyingFault(p, err)
	}
	c, err := p.claims(who)
	if err != nil {
		return nil, err
	}
	if err := c.check(p.record, s.sessions.Now()); err != nil {
		return nil, fault.New("IDPCommunicationError", "The identity provider %s has issued a token that is not valid now. "+
			"An administrator must compare its clock with keyward's.", p.Issuer).Because(err)
	}
	return who, nil
}

// Refresh asks a provider about a person again. If the result is not nil, it replaces old even after an error, because it has the next token.
func (s *SignIn) Refresh(ctx context.Context, id string, old *oidc.Identity) (*oidc.Identity, error) {
	p, client, err := s.client(ctx, id)
	if err != nil {
		return nil, err
	}
	if _, err := p.claims(old); err != nil {
		return nil, err
	}
	// A caller that hangs up must not interrupt the request, or the next token would be lost. The verifier limits the time.
	who, err := s.sessions.verifier(p.record).Refresh(context.WithoutCancel(ctx), client, old)
	s.noteClient(p.record, err)
	return who, relyingFault(p, err)
}

// IsRefusal reports whether an error of Exchange or Refresh ends the sign-in. After other errors, a later Refresh may succeed.
func IsRefusal(err error) bool {
	return fault.Is(err, "IDPRejectedClaim") || fault.Is(err, "NotFoundException")
}

// claims returns the claims about a person under the provider's present settings. It checks no times.
func (p Provider) claims(who *oidc.Identity) (*claims, error) {
	verified := &oidc.Claims{JSON: who.Claims}
	if err := json.Unmarshal(who.Claims, verified); err != nil {
		return nil, fmt.Errorf("reading the claims of a sign-in with %s: %w", p.Issuer, err)
	}
	if verified.Issuer != p.Issuer || !verified.IssuedTo(p.Client) {
		return nil, fault.New("IDPRejectedClaim", "keyward's client at the identity provider %s has changed. Sign in again.", p.Issuer)
	}
	c, err := newClaims(verified)
	if err != nil {
		return nil, err
	}
	c.audience = p.Client
	c.person, err = p.Person(c.Subject, c.JSON)
	return c, err
}

// relyingFault explains why the installation's request to a provider failed, and who can correct it.
func relyingFault(p Provider, err error) error {
	if err == nil {
		return nil
	}
	if refusal, ok := errors.AsType[*oidc.RefusedError](err); ok {
		return fault.New("IDPRejectedClaim", "The identity provider %s has denied or revoked the sign-in (%s). Sign in again.", p.Issuer, refusal.Reason)
	}
	if rejection, ok := errors.AsType[*oidc.ClientError](err); ok {
		return fault.New("IDPCommunicationError", "The identity provider %s rejects keyward's client %s (%s). An administrator must check its "+
			"ID, secret and scopes there, and correct them with keyward admin sign-in add.", p.Issuer, p.Client, rejection.Reason).Because(err)
	}
	if answer, ok := errors.AsType[*oidc.AnswerError](err); ok {
		return fault.New("IDPCommunicationError", "The response from the identity provider %s %s.", p.Issuer, answer.Problem).Because(err)
	}
	return providerFault(p, err)
}
