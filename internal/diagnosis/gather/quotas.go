package gather

import (
	"context"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// readQuotas reads the quotas of clusters and HSMs. Like readLogs, it only works with keyward.
func (g *gatherer) readQuotas(ctx context.Context) diagnosis.Fact[diagnosis.Quotas] {
	if g.AWS.BaseEndpoint == nil {
		return diagnosis.Fact[diagnosis.Quotas]{}
	}
	return read(ctx, "keyward:GetClusterQuotas", func(ctx context.Context) (out diagnosis.Quotas, err error) {
		err = operatorclient.New(g.AWS).Call(ctx, "GetClusterQuotas", &struct{}{}, &out)
		return out, err
	})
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
