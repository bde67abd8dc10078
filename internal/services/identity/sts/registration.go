package sts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// Registration is the request that people sign in with a provider through the installation.
type Registration struct {
	Issuer, URL, Client string
	Secret              secret.Bytes // if it is empty, the same client keeps its secret
}

// Registered is the result of Register.
type Registered struct {
	Created, Changed bool
	HasSecret        bool
	// Replaced is the earlier client for sign-in, if it differs. The provider no longer accepts its tokens.
	Replaced string
}

// Register tries a client at its provider, and then stores it. It creates a missing provider.
func (s *SignIn) Register(ctx context.Context, event *audit.Event, q Registration) (result Registered, err error) {
	if oidc.CheckIssuer(q.Issuer) != nil {
		return result, fault.New("ValidationException", "The issuer must be an https:// URL without a query.")
	}
	if q.URL, err = signin.ParseURL(q.URL); err != nil {
		return result, fault.New("ValidationException", "The installation's address %s.", err)
	}
	before, _, err := s.recordOf(ctx, s.sessions, q.Issuer)
	if err != nil {
		return result, err
	}
	plain, isNew, err := s.secretAfter(before, q)
	if err != nil {
		return result, err
	}
	r := identity.Registration{URL: q.URL, Client: q.Client}
	if r.Post, err = s.try(ctx, before, q, plain); err != nil {
		return result, err
	}
	err = s.sessions.Change(ctx, event, func(tx identity.Tx) error {
		p, exists, err := s.recordOf(ctx, tx, q.Issuer)
		if err != nil {
			return err
		}
		if q.Secret.Empty() && !slices.Equal(p.SealedSecret, before.SealedSecret) {
			return fault.New("ConflictException", "The client secret has just changed. Try again.")
		}
		result = Registered{Created: !exists, Changed: isNew || p.Registration == nil || *p.Registration != r, HasSecret: !plain.Empty()}
		if !exists {
			if err := iam.InsertProvider(ctx, tx, p); err != nil {
				return err
			}
		}
		if earlier := dropSignInClient(p); earlier != q.Client {
			result.Replaced = earlier
		}
		if old := p.Registration; old != nil && (old.Client != r.Client || old.URL != r.URL) {
			if err := endSignInsWith(tx, p); err != nil {
				return err
			}
		}
		if err := iam.AddClient(p, q.Client); err != nil {
			return err
		}
		p.Registration = &r
		if err := s.sessions.SetClientSecret(p, plain); err != nil {
			return err
		}
		return storeRegistration(tx, p)
	})
	if err == nil {
		s.noteClient(before, nil)
	}
	return result, err
}

// recordOf returns the provider with an issuer, or a new one that is not stored.
func (s *SignIn) recordOf(ctx context.Context, from identity.Reader, address string) (p *identity.Provider, exists bool, err error) {
	p, err = from.Provider(ctx, s.account, identity.WithoutScheme(address))
	switch {
	case errors.Is(err, fault.ErrNotFound):
		plain := strings.HasPrefix(address, "http://")
		return &identity.Provider{Account: s.account, URL: identity.WithoutScheme(address), Plain: plain, Created: s.sessions.Now()}, false, nil
	case err == nil && issuer(p) != address: // the secret must go to no other address
		return nil, false, fault.New("ConflictException", "IAM has this provider with the issuer %s.", issuer(p))
	default:
		return p, true, err
	}
}

// secretAfter returns the secret that a provider's client has after a request, and reports whether that is a new one.
func (s *SignIn) secretAfter(p *identity.Provider, q Registration) (plain secret.Bytes, isNew bool, err error) {
	if p.Registration == nil || p.Registration.Client != q.Client {
		return q.Secret, true, nil
	}
	stored, err := s.sessions.ClientSecret(p)
	if q.Secret.Empty() {
		return stored, false, err
	}
	return q.Secret, err != nil || !stored.Equal(q.Secret), nil // a damaged secret can be replaced
}

// try returns an error if the provider fails or rejects a client. It reports whether the provider expects the secret in the form.
func (s *SignIn) try(ctx context.Context, record *identity.Provider, q Registration, plain secret.Bytes) (post bool, err error) {
	p := Provider{ID: record.URL, Issuer: q.Issuer, Settings: signin.Settings{URL: q.URL, Client: q.Client}, record: record}
	client := oidc.Client{Issuer: p.Issuer, ID: p.Client, RedirectURI: p.RedirectURI(), Secret: plain}
	client.Post = cmp.Or(record.Registration, &identity.Registration{}).Post
	post, err = s.sessions.verifier(p.record).CheckClient(ctx, client)
	if rejection, ok := errors.AsType[*oidc.ClientError](err); ok {
		how := "with this secret"
		if plain.Empty() {
			how = "without a secret"
		}
		return false, fault.New("IDPRejectedClaim", "The identity provider %s rejects the client %s %s (%s). Check the client's ID and secret "+
			"there, and that it has the redirect URI %s", p.Issuer, p.Client, how, rejection.Reason, p.RedirectURI())
	}
	return post, relyingFault(p, err)
}

// Unregister ends the sign-in through the installation with a provider, and deletes the secret and the stored sign-ins. The client's
// tokens remain refused.
func (s *SignIn) Unregister(ctx context.Context, event *audit.Event, id string) error {
	return s.sessions.Change(ctx, event, func(tx identity.Tx) error {
		p, err := tx.Provider(ctx, s.account, id)
		if errors.Is(err, fault.ErrNotFound) || err == nil && p.Registration == nil {
			return errNoProvider(id)
		} else if err != nil {
			return err
		}
		if err := endSignInsWith(tx, p); err != nil {
			return err
		}
		dropSignInClient(p)
		p.Registration, p.SealedSecret = nil, nil
		return storeRegistration(tx, p)
	})
}

// endSignInsWith deletes the stored sign-ins with a provider. Otherwise they would work again if their client and address returned.
func endSignInsWith(tx identity.Tx, p *identity.Provider) error {
	signIns, err := tx.SignIns(nil)
	if err != nil {
		return err
	}
	return newMatcher(Selection{Provider: p.ARN()}, nil).endSignIns(tx, nextSessions(signIns))
}

// dropSignInClient removes the client for sign-in from a provider's audiences and tags, and returns it. Otherwise its tokens would pass for those
// of programs.
func dropSignInClient(p *identity.Provider) string {
	settings, _ := signin.SettingsOf(p)
	p.Clients = slices.DeleteFunc(p.Clients, func(id string) bool { return id == settings.Client })
	p.Tags = slices.DeleteFunc(p.Tags, func(t identity.Tag) bool { return t.Key == signin.TagClient })
	return settings.Client
}

func storeRegistration(tx identity.Tx, p *identity.Provider) error {
	if err := tx.UpdateProvider(p); err != nil {
		return err
	}
	return tx.UpdateProvider(p)
}
