package drill

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/services/network/ec2client"
)

// AffectedStores returns the names of other key stores that share a network ACL which the situations would change.
func (s *Site) AffectedStores(ctx context.Context, situations ...*Situation) ([]string, error) {
	changesACL := slices.ContainsFunc(situations, func(one *Situation) bool { return one.changesACL })
	if !changesACL || s.noAdmin != nil { // Record reports a missing example cluster
		return nil, nil
	}

	own, err := s.storeCluster(ctx)
	if err != nil || own.State == types.ClusterStateDeleted {
		return nil, err
	}
	acls, err := s.vpc.acls(ctx, aws.ToString(own.VpcId))
	if err != nil {
		return nil, err
	}
	acls = clusterACLs(acls, own)

	var names []string
	pages := kms.NewDescribeCustomKeyStoresPaginator(s.kms, &kms.DescribeCustomKeyStoresInput{})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, fmt.Errorf("describing the key stores: %w", err)
		}

		for _, store := range page.CustomKeyStores {
			id := aws.ToString(store.CloudHsmClusterId)
			if id == "" || id == *own.ClusterId {
				continue
			}
			cluster, err := s.clusters.cluster(ctx, id)
			if err != nil {
				return nil, err
			}
			if len(clusterACLs(acls, cluster)) > 0 {
				names = append(names, aws.ToString(store.CustomKeyStoreName))
			}
		}
	}
	return names, nil
}

// clusterACLs selects the network ACLs that are associated with any of the cluster's subnets.
func clusterACLs(acls []ec2client.ACL, c types.Cluster) []ec2client.ACL {
	subnets := slices.Collect(maps.Values(c.SubnetMapping))
	inCluster := func(a ec2client.ACLAssociation) bool { return slices.Contains(subnets, a.SubnetID) }

	return slices.DeleteFunc(slices.Clone(acls), func(acl ec2client.ACL) bool {
		return !slices.ContainsFunc(acl.Associations, inCluster)
	})
}
