package identity

import (
	"context"
	"fmt"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
)

// errInactive is the error of load and lookup for an inactive access key, and for a closed account. Only Authenticate distinguishes it from that for an unknown key.
var errInactive = fmt.Errorf("%w: %w", fault.ErrNotFound, sigv4.ErrUnknownKey)

// closedAccount is errInactive according to the cached guardrails.
type closedAccount struct{ account string }

func (closedAccount) Error() string { return errInactive.Error() }
func (closedAccount) Unwrap() error { return errInactive }

// wasReopened reports whether another node has reopened an account since the guardrails were cached.
// Requests that fail authentication are not repeated with fresh caches, as denied ones are.
func (s *Service) wasReopened(ctx context.Context, account string) bool {
	if target, err := s.Target(ctx, account); err != nil || !target.Closed.IsZero() {
		return false
	}

	// A corrupted record of the root also closes accounts.
	current, _, err := s.readGuardrails(ctx, s.Reader)
	return err == nil && !current.IsClosed(account)
}

// signedInactive rejects a request that is correctly signed with an inactive access key. It implements wire.InactiveKey.
type signedInactive struct {
	caller policy.Caller
	region string
	closed bool
}

func (signedInactive) Error() string { return sigv4.ErrUnknownKey.Error() }
func (signedInactive) Unwrap() error { return sigv4.ErrUnknownKey }

// Signer returns the owner of the access key, and the Region in the signature.
func (e signedInactive) Signer() (policy.Caller, string) { return e.caller, e.region }

// AccountIsClosed reports whether the access key itself is active.
func (e signedInactive) AccountIsClosed() bool { return e.closed }

// refuseInactive returns the error for a request with an inactive access key. The error names the key's owner only if the sender has proved
// that it has the secret. Nothing is cached, because strangers may know the key's ID.
func (s *Service) refuseInactive(ctx context.Context, r *sigv4.Request, signature *sigv4.Signature, now time.Time) error {
	id := signature.AccessKeyID
	k, err := s.AccessKey(ctx, id)
	if err != nil || signature.CheckTime(now) != nil {
		return sigv4.ErrUnknownKey
	}
	opened, err := s.config.Sealer.Open(purpose(id), k.SealedSecret)
	if err != nil {
		return sigv4.ErrUnknownKey
	}
	plain := secret.New(opened)
	defer plain.Wipe()
	if !s.Accepts(id, plain) || signature.Verify(r, sigv4.DeriveKey(plain, signature.Credential)) != nil {
		return sigv4.ErrUnknownKey
	}
	p, err := s.principals(s.Reader).userPrincipal(ctx, k.Account, k.PrincipalID)
	if err != nil {
		return sigv4.ErrUnknownKey
	}
	p.AccessKeyID = id
	return signedInactive{p.Caller, signature.Region, k.Status == Active}
}
