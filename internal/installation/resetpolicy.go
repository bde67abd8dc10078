package installation

import (
	"context"
	"errors"

	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/operator"
)

// sealedReset is the content of operator.ResetKeyPolicyInput.Request.
type sealedReset struct {
	expiry
	operator.PolicyReset
}

// ResetSealer encrypts requests to reset key policies in one installation.
type ResetSealer struct {
	root    *rootkey.Ring
	restore LastRestore
}

// NewResetSealer unlocks the root key. The installation may be running.
func NewResetSealer(ctx context.Context, c Config) (*ResetSealer, error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}

	seals, err := ReadSeals(ctx, c)
	if err != nil {
		return nil, err
	}

	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return nil, err
	}
	restore, err := i.LastRestore(ctx)
	return &ResetSealer{root: seals.Key(), restore: restore}, errors.Join(err, i.Close())
}

// Seal encrypts a request.
func (s *ResetSealer) Seal(request operator.PolicyReset) ([]byte, error) {
	return sealJSON(s.root, s.restore.bind(purposeResetPolicy), sealedReset{newExpiry(), request})
}

// OpenReset reverses ResetSealer.Seal.
func (i *Installation) OpenReset(ctx context.Context, sealed []byte) (*operator.PolicyReset, error) {
	var content sealedReset
	if err := i.openRequest(ctx, purposeResetPolicy, sealed, &content); err != nil {
		return nil, err
	}
	return &content.PolicyReset, nil
}
