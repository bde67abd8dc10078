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
