package sts

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// SignIn has the steps of a sign-in, and its revocation. Anyone can call the steps, so they reveal
// nothing about roles before a token is verified. It may be used concurrently.
type SignIn struct {
	sessions sessions
	account  string
	byCaller *quota.Buckets[string] // codes, by quota.Source
	byAll    *quota.Buckets[string] // codes, by provider
}

// Only the provider can tell a real code from a made-up one. These rates limit the codes that reach it, and the calls that wait for it.
var (
	codesOfCaller = quota.Rate{PerSecond: 1, Burst: 30}
	codesOfAll    = quota.Rate{PerSecond: 10, Burst: 60}
)

const maxBuckets = 4096

// NewSignIn returns the sign-in with the providers of an account.
func NewSignIn(i *identity.Service, tokens *oidc.Verifier, account string) *SignIn {
	return &SignIn{
		sessions: sessions{i, tokens}, account: account,
		byCaller: quota.NewBuckets[string](maxBuckets), byAll: quota.NewBuckets[string](maxBuckets),
	}
}

// Provider is a provider that people can sign in with.
type Provider struct {
	ID     string // the issuer without its scheme
	Issuer string
	signin.Settings
	record *identity.Provider
}

// Providers lists the providers without contacting them.
func (s *SignIn) Providers(ctx context.Context) (offered []Provider, err error) {
	all, err := s.sessions.Providers(ctx, s.account)
	for _, p := range all {
		if settings, ok := signin.SettingsOf(p); ok {
			offered = append(offered, Provider{p.URL, issuer(p), settings, p})
		}
	}
	return offered, err
}

func (s *SignIn) provider(ctx context.Context, id string) (Provider, error) {
	p, err := s.sessions.Provider(ctx, s.account, id)
	if err == nil {
		if settings, ok := signin.SettingsOf(p); ok {
			return Provider{p.URL, issuer(p), settings, p}, nil
		}
	} else if !errors.Is(err, fault.ErrNotFound) {
		return Provider{}, err
	}
	return Provider{}, errNoProvider(id)
}

func errNoProvider(id string) error {
	return fault.New("NotFoundException", "The management account has no identity provider %q for sign-in.", id)
}

// Begin returns a provider's authorization endpoint.
func (s *SignIn) Begin(ctx context.Context, id string) (string, error) {
	p, err := s.provider(ctx, id)
	if err != nil {
		return "", err
	}
	configuration, err := s.sessions.verifier(p.record).Configuration(ctx, p.Issuer)
	if err != nil {
		return "", providerFault(p, err)
	}
	return configuration.Authorization, nil
}

// AdmitCode returns an error if too many codes go to a provider, from the caller or from all.
func (s *SignIn) AdmitCode(c *operation.Call, id string) error {
	if now := time.Now(); !s.byCaller.Take(quota.Source(c.Event.SourceIP), 1, codesOfCaller, now) || !s.byAll.Take(id, 1, codesOfAll, now) {
		return fault.New("ThrottlingException", "There are too many sign-ins at the moment. Try again in a few seconds.")
	}
	return nil
}

// providerFault explains why a request to a provider failed. Details about the network are only in the log.
func providerFault(p Provider, err error) error {
	why := "returned a response that keyward cannot use. See the keyward server log for details."
	if wrong, ok := errors.AsType[*oidc.WrongIssuerError](err); ok {
		why = fmt.Sprintf("reports its issuer as %q. An administrator must register it with this issuer.", wrong.Actual)
	} else if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		why = "has a certificate from an unknown authority. An administrator must add its certificate with keyward admin sign-in add --ca-file."
	} else if errors.Is(err, oidc.ErrUnreachable) {
		why = "cannot be reached by keyward. Try again later, or use an access key."
	}
	return fault.New("IDPCommunicationError", "The identity provider %s %s", p.Issuer, why).Because(err)
}

// rolesOf returns the roles that a person may assume in sessions with a name. It is an error if there are none.
func (s *SignIn) rolesOf(ctx context.Context, c *operation.Call, p *identity.Provider, claims *claims, name string) (roles []*identity.Entity, _ error) {
	facts, err := claims.facts(p, name)
	if err != nil {
		return nil, err
	}
	all, err := s.sessions.Entities(ctx, s.account, identity.Role)
	if err != nil {
		return nil, err
	}
	for _, role := range all {
		trusted, err := claims.trustedBy(c, role, p, &facts)
		if err != nil {
			return nil, err
		}
		if trusted && claims.session.checkRole(role.ARN()) == nil {
			roles = append(roles, role)
		}
	}
	if len(roles) == 0 {
		return nil, iam.AccessDenied("%s has no role in keyward. %s", name, claims.person.DescribeGroups())
	}
	return roles, c.Allow()
}
