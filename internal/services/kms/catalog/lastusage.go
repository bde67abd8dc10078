package catalog

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

func (s *Service) GetKeyLastUsage(ctx context.Context, call *operation.Call, in *kms.GetKeyLastUsageInput) (*kms.GetKeyLastUsageOutput, error) {
	k, err := s.Access.UsableKey(ctx, call, access.To("GetKeyLastUsage"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	last, started, err := s.Store.LastUse(ctx, k.Scope, k.ID)
	if err != nil {
		return nil, exception.Internal("reading the last use of a key", err)
	}
	if started.Before(k.Created) {
		started = k.Created
	}
	return &kms.GetKeyLastUsageOutput{
		KeyId: &k.ID, KeyCreationDate: &k.Created, TrackingStartDate: &started, KeyLastUsage: lastUsageData(&last),
	}, nil
}

// lastUsageData converts l for the response. If the key was never used, AWS returns an empty object (AWS KMS API Reference,
// GetKeyLastUsage).
func lastUsageData(l *keys.LastUse) *types.KeyLastUsageData {
	if l.Operation == "" {
		return &types.KeyLastUsageData{}
	}
	return &types.KeyLastUsageData{
		Operation: l.Operation, Timestamp: &l.Time, CloudTrailEventId: &l.EventID, KmsRequestId: &l.RequestID,
	}
}
