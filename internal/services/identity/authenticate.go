package identity

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
)

// Authenticate verifies that r was signed for service with valid credentials. It returns their principal and the Region
// in the signature. A refusal is a *sigv4.Error; any other error is an internal failure.
func (s *Service) Authenticate(ctx context.Context, r *sigv4.Request, service string) (*policy.Principal, arn.Scope, error) {
	signature, err := sigv4.Parse(r)
	if err != nil {
		return nil, arn.Scope{}, err
	}
	if err := signature.CheckScope(r, service); err != nil {
		return nil, arn.Scope{}, err
	}
	now := s.Now()
	e, err := s.lookup(ctx, signature.AccessKeyID, now)
	if errors.Is(err, errInactive) {
		err = s.refuseInactive(ctx, r, signature, now)
	}
	if err != nil {
		return nil, arn.Scope{}, err
	}
	if err := e.check(signature.SessionToken, now); err != nil {
		return nil, arn.Scope{}, err
	}
	if e.guessable && s.config.FromWebsite != nil && s.config.FromWebsite(r) {
		return nil, arn.Scope{}, sigv4.ErrWebsite
	}
	if anyDate := e.guessable && s.config.DevAccessKeyID != ""; !anyDate {
		if err := signature.CheckTime(now); err != nil {
			return nil, arn.Scope{}, err
		}
	}
	if err := signature.Verify(r, s.signing.Key(e.secret, signature.Credential)); err != nil {
		return nil, arn.Scope{}, err
	}
	if e.isNewUse(now) && e.tokenHash == nil {
		s.uses.note(signature.AccessKeyID, Use{now, service, signature.Region})
	}
	return e.principal, arn.Scope{Account: e.principal.Account, Region: signature.Region}, nil
}

// lookup returns the credentials with this ID. Unknown and inactive ones, and those without a principal, cause
// sigv4.ErrUnknownKey.
func (s *Service) lookup(ctx context.Context, id string, now time.Time) (*entry, error) {
	if e := s.credentials.get(id, now); e != nil {
		return e, nil
	}
	seen := s.credentials.generation()
	e, err := s.readEntry(ctx, s.Reader, id, now)
	if closed, ok := errors.AsType[closedAccount](err); ok && s.wasReopened(ctx, closed.account) {
		s.ForgetAll()
		seen = s.credentials.generation()
		e, err = s.readEntry(ctx, s.Reader, id, now)
	}

	switch {
	case err == nil:
		s.credentials.put(id, e, seen)
		return e, nil
	case !errors.Is(err, errUnread):
		s.credentials.discard(id)
	default:
		if old := s.credentials.fallback(id); old != nil {
			return old, nil
		}
	}
	if errors.Is(err, errInactive) {
		return nil, errInactive
	}
	if isInvalid(err) {
		return nil, sigv4.ErrUnknownKey
	}
	return nil, fmt.Errorf("looking up access key %s: %w", id, err)
}

// isInvalid reports whether an error of readEntry means that the credentials are not valid.
func isInvalid(err error) bool {
	return errors.Is(err, fault.ErrNotFound) || errors.Is(err, rootkey.ErrOlderSecret) // a thief of that secret may have stored the row
}

// errUnread marks failures of the store, which say nothing about the credentials.
var errUnread = errors.New("reading the database")

// readEntry is like load, but returns an entry for the cache. If the store fails, the error is errUnread.
func (s *Service) readEntry(ctx context.Context, from Reader, id string, now time.Time) (*entry, error) {
	read := &recorder{Reader: from}
	e, err := s.load(ctx, read, id)
	if read.failure != nil {
		return nil, fmt.Errorf("%w: %w", errUnread, read.failure)
	}
	if err != nil {
		return nil, err
	}
	if e.principal.Guardrails.IsClosed(e.principal.Account) {
		return nil, closedAccount{e.principal.Account}
	}
	e.validUntil, e.records = now.Add(s.credentials.ageLimit(now)), read.names
	return e, nil
}

// load reads credentials and their principal. It returns fault.ErrNotFound if they are not valid.
func (s *Service) load(ctx context.Context, from Reader, id string) (*entry, error) {
	if strings.HasPrefix(id, SessionPrefix) {
		return s.loadSession(ctx, from, id)
	}
	k, err := from.AccessKey(ctx, id)
	if err != nil {
		return nil, err
	}
	if k.Status != Active {
		return nil, errInactive
	}
	p, err := s.principals(from).userPrincipal(ctx, k.Account, k.PrincipalID)
	if err != nil {
		return nil, err
	}
	p.AccessKeyID = id
	opened, err := s.config.Sealer.Open(purpose(id), k.SealedSecret)
	if err != nil {
		return nil, fmt.Errorf("opening its secret: %w", err)
	}
	plain := secret.New(opened)
	if !s.Accepts(id, plain) {
		return nil, fault.ErrNotFound
	}
	guessable := Guessable(id, plain) || id == s.config.DevAccessKeyID
	return &entry{principal: p, secret: plain, guessable: guessable}, nil
}

func (s *Service) loadSession(ctx context.Context, from Reader, id string) (*entry, error) {
	session, err := from.Session(ctx, id)
	if err != nil {
		return nil, err
	}
	p, err := s.principals(from).sessionPrincipal(ctx, session)
	if err != nil {
		return nil, err
	}
	opened, err := s.config.Sealer.Open(purpose(id), session.SealedSecret)
	if err != nil {
		return nil, fmt.Errorf("opening its secret: %w", err)
	}
	return &entry{principal: p, secret: secret.New(opened), tokenHash: session.TokenHash, expires: session.Expires, extra: extraBytes(session, p)}, nil
}

// Principal returns the principal of an access key with all its policies, or fault.ErrNotFound if the key is not valid.
func (s *Service) Principal(ctx context.Context, accessKeyID string) (*policy.Principal, error) {
	e, err := s.lookup(ctx, accessKeyID, s.Now())
	if errors.Is(err, sigv4.ErrUnknownKey) {
		return nil, fault.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	return e.principal, nil
}

// IsValid reports whether requests with an access key would be authenticated.
func (s *Service) IsValid(ctx context.Context, accessKeyID string, plain secret.Bytes) (bool, error) {
	e, err := s.lookup(ctx, accessKeyID, s.Now())
	if errors.Is(err, sigv4.ErrUnknownKey) {
		return false, nil
	}
	return err == nil && e.tokenHash == nil && subtle.ConstantTimeCompare(e.secret.Expose(), plain.Expose()) == 1, err
}
