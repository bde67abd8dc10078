package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/diagnosis"
)

// GetClusterQuotasInput is empty: all accounts have the same quotas.
type GetClusterQuotasInput struct{}

func (s *HSMService) getClusterQuotas(context.Context, *operation.Call, *GetClusterQuotasInput) (*diagnosis.Quotas, error) {
	q := s.Clusters.Quotas()
	return &diagnosis.Quotas{Clusters: q.Clusters, Hsms: q.Hsms}, nil
}
