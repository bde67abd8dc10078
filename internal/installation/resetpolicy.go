package installation

import (
	"context"

	"keyward/internal/operator"
)

// sealedReset is the content of operator.ResetKeyPolicyInput.Request.
type sealedReset struct {
	expiry
	operator.PolicyReset
}

// SealReset encrypts a request.
func (s *RequestSealer) SealReset(request operator.PolicyReset) ([]byte, error) {
	return sealJSON(s.root, s.restore.bind(purposeResetPolicy), sealedReset{newExpiry(), request})
}

// OpenReset reverses RequestSealer.SealReset.
func (i *Installation) OpenReset(ctx context.Context, sealed []byte) (*operator.PolicyReset, error) {
	var content sealedReset
	if err := i.openRequest(ctx, purposeResetPolicy, sealed, &content); err != nil {
		return nil, err
	}
	return &content.PolicyReset, nil
}
