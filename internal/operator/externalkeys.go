package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
)

// AcceptExternalKeyInput names a KMS key of the caller's account in an external key store.
type AcceptExternalKeyInput struct {
	KeyId *string
}

// AcceptExternalKeyOutput names the external key.
type AcceptExternalKeyOutput struct {
	KeyArn   *string
	XksKeyId *string
	Changed  *bool // false if the external key had not been replaced
}

// acceptExternalKey lets a KMS key encrypt with an external key that has replaced its original.
func (s *KeyService) acceptExternalKey(ctx context.Context, c *operation.Call, in *AcceptExternalKeyInput) (*AcceptExternalKeyOutput, error) {
	k, err := s.Keys.Access.Key(ctx, c, access.Request{Operation: "DescribeKey", Accepts: access.ByAnyName}, *in.KeyId)
	switch {
	case err != nil:
		return nil, err
	case k.Scope != c.Scope:
		return nil, denied(c, "AcceptExternalKey", "the key belongs to another account")
	case !k.InExternalStore():
		return nil, fault.New("ValidationException", "%s is not in an external key store.", k.ARN)
	}
	changed, err := s.Stores.AcceptKey(ctx, c, k.Key)
	return &AcceptExternalKeyOutput{&k.ARN, new(k.XksKeyID()), &changed}, err
}
