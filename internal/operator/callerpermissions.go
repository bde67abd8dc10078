package operator

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
)

// GetCallerPermissionsInput names a KMS key by its ID, an alias or the ARN of either.
type GetCallerPermissionsInput struct{ KeyId *string }

// GetCallerPermissionsOutput lists the KMS actions on a key, such as "kms:Encrypt", and the actions that need no key. Without a key, it lists
// only the latter. An action counts as allowed if its conditions depend on the call, such as on the encryption context.
type GetCallerPermissionsOutput struct{ Allowed, Denied []string }

// getCallerPermissions needs no permission, because callers can find out the same by trying.
func (s *Service) getCallerPermissions(ctx context.Context, c *operation.Call, in *GetCallerPermissionsInput) (*GetCallerPermissionsOutput, error) {
	allowed, denied, err := s.config.Keys.Access.OfCaller(ctx, c, aws.ToString(in.KeyId))
	if err != nil {
		return nil, err
	}
	return &GetCallerPermissionsOutput{allowed, denied}, nil
}
