package sts

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
)

// verifier returns the verifier for all requests to a provider.
func (s sessions) verifier(p *identity.Provider) *oidc.Verifier {
	return s.tokens.For(oidc.Trust{Account: p.Account, Created: p.Created, Authorities: p.Authorities, Thumbprints: p.Thumbprints, Confined: p.Confined})
}

// FetchKeys returns an error if the keys of a provider of any account cannot be fetched.
func (s *SignIn) FetchKeys(ctx context.Context, p *identity.Provider) error {
	return s.sessions.verifier(p).Check(ctx, issuer(p))
}

// RenewKeys renews the cached keys of providers, and drops those of deleted ones. So an outage finds recent keys, and its beginning and
// end are noticed without a token.
func RenewKeys(ctx context.Context, i *identity.Service, tokens *oidc.Verifier) error {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	for _, cached := range tokens.Cached() {
		p, err := i.Provider(ctx, cached.Account, identity.WithoutScheme(cached.Issuer))
		switch {
		case errors.Is(err, fault.ErrNotFound), err == nil && issuer(p) != cached.Issuer:
			tokens.Forget(cached.Name)
		case err != nil:
			return err
		default:
			if rejected := cached.Rejection.Client; rejected != "" && rejected != clientVersion(p) { // another node has replaced the client
				sessions{Service: i, tokens: tokens}.verifier(p).NoteRejection(cached.Issuer, "")
			}
			fetches.Go(func() { sessions{Service: i, tokens: tokens}.verifier(p).Renew(ctx, cached.Issuer) })
		}
	}
	return nil
}

// noteClient records whether a provider accepts the installation's client, from the result of a request for tokens.
func (s *SignIn) noteClient(p *identity.Provider, result error) {
	if rejection, ok := errors.AsType[*oidc.ClientError](result); ok && !rejection.IsAboutScopes() {
		s.sessions.verifier(p).NoteRejection(issuer(p), clientVersion(p))
	} else if result == nil {
		s.sessions.verifier(p).NoteRejection(issuer(p), "")
	}
}

// clientVersion changes with a provider's client and with its sealed secret.
func clientVersion(p *identity.Provider) string { return fmt.Sprint(p.Registration, p.SealedSecret) }
