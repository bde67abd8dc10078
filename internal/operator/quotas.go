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

// likeDescribeClusters makes the row need permission for cloudhsm:DescribeClusters instead of an action of its own.
func likeDescribeClusters(row operation.Row) operation.Row {
	return row.WithResources(func(context.Context, *operation.Call, any) ([]operation.Resource, error) {
		return []operation.Resource{{ARN: "*", Action: "cloudhsm:DescribeClusters"}}, nil
	})
}
