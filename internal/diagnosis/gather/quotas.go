package gather

import (
	"context"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
)

// readQuotas reads the quotas of clusters and HSMs. Like readLogs, it only works with keyward.
func (g *gatherer) readQuotas(ctx context.Context) diagnosis.Fact[diagnosis.Quotas] {
	return callKeyward[diagnosis.Quotas](ctx, g, "GetClusterQuotas", &struct{}{})
}

// usage counts the account's clusters and HSMs.
func usage(clusters []hsmtypes.Cluster) (u diagnosis.Usage) {
	for _, c := range clusters {
		if c.State != hsmtypes.ClusterStateDeleted {
			u.Clusters++
		}
		for _, h := range c.Hsms {
			if h.State != hsmtypes.HsmStateDeleted {
				u.Hsms++
			}
			if h.State == hsmtypes.HsmStateDeleteInProgress {
				u.Deleting++
			}
		}
	}
	return u
}
