package drill

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
)

// clusters calls AWS CloudHSM.
type clusters struct {
	Config
	hsm *cloudhsmv2.Client
}

// cluster returns a cluster. Its state is DELETED if it does not exist.
func (s *clusters) cluster(ctx context.Context, id string) (types.Cluster, error) {
	page, err := s.hsm.DescribeClusters(ctx, &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {id}}})
	if err != nil {
		return types.Cluster{}, fmt.Errorf("describing cluster %s: %w", id, err)
	}
	if len(page.Clusters) == 0 {
		return types.Cluster{ClusterId: &id, State: types.ClusterStateDeleted}, nil
	}
	return page.Clusters[0], nil
}

// storeCluster returns the key store's cluster.
func (s *Site) storeCluster(ctx context.Context) (types.Cluster, error) {
	store, err := s.store(ctx)
	if err != nil {
		return types.Cluster{}, err
	}
	return s.clusters.cluster(ctx, aws.ToString(store.CloudHsmClusterId))
}

// activeHSMs returns the HSMs of a cluster that are ACTIVE.
func activeHSMs(c types.Cluster) []types.Hsm {
	return slices.DeleteFunc(slices.Clone(c.Hsms), func(h types.Hsm) bool { return h.State != types.HsmStateActive })
}

// zones returns the Availability Zones with an active HSM.
func zones(c types.Cluster) map[string]bool {
	all := make(map[string]bool)
	for _, h := range activeHSMs(c) {
		all[aws.ToString(h.AvailabilityZone)] = true
	}
	return all
}

// createHSM adds an HSM to a cluster, and waits until it is active and the cluster can be changed.
func (s *clusters) createHSM(ctx context.Context, id, zone string) (types.Hsm, error) {
	made, err := s.create(ctx, diagnosis.AWSCall("cloudhsmv2", "CreateHsm", "ClusterId", id, "AvailabilityZone", zone))
	if err != nil {
		return types.Hsm{}, err
	}
	return types.Hsm{HsmId: &made}, await(ctx, "cluster "+id+" to be active", stateTimeout, func() (bool, error) {
		c, err := s.cluster(ctx, id)
		return c.State == types.ClusterStateActive, err
	})
}

// deleteHSMs removes HSMs from a cluster and waits until they are gone. If they are the last ones, that leaves a backup.
func (s *clusters) deleteHSMs(ctx context.Context, id string, all []types.Hsm) error {
	for _, h := range all {
		if h.State == types.HsmStateDeleteInProgress {
			continue
		}
		s.report("aws cloudhsmv2 delete-hsm --cluster-id %s --hsm-id %s", id, *h.HsmId)
		if _, err := s.hsm.DeleteHsm(ctx, &cloudhsmv2.DeleteHsmInput{ClusterId: &id, HsmId: h.HsmId}); err != nil {
			return err
		}
	}
	return await(ctx, "HSMs to be deleted", stateTimeout, func() (bool, error) {
		c, err := s.cluster(ctx, id)
		remaining := slices.ContainsFunc(c.Hsms, func(h types.Hsm) bool {
			return slices.ContainsFunc(all, func(deleted types.Hsm) bool { return *deleted.HsmId == *h.HsmId })
		})
		return !remaining && c.State != types.ClusterStateUpdateInProgress, err
	})
}

// deleteCluster deletes a cluster with its HSMs. Its backups stay.
func (s *clusters) deleteCluster(ctx context.Context, id string) error {
	c, err := s.cluster(ctx, id)
	if err != nil || c.State == types.ClusterStateDeleted {
		return err
	}
	if err := s.deleteHSMs(ctx, id, c.Hsms); err != nil {
		return err
	}
	s.report("aws cloudhsmv2 delete-cluster --cluster-id %s", id)
	if _, err := s.hsm.DeleteCluster(ctx, &cloudhsmv2.DeleteClusterInput{ClusterId: &id}); err != nil {
		return err
	}
	return await(ctx, "the cluster to be deleted", stateTimeout, func() (bool, error) {
		c, err = s.cluster(ctx, id)
		return c.State == types.ClusterStateDeleted, err
	})
}

// newestBackup returns the newest backup of a cluster that can be restored. Without one, it has no ID.
func (s *clusters) newestBackup(ctx context.Context, clusterID string) (types.Backup, error) {
	page, err := s.hsm.DescribeBackups(ctx, &cloudhsmv2.DescribeBackupsInput{
		Filters: map[string][]string{"clusterIds": {clusterID}, "states": {string(types.BackupStateReady)}},
	})
	if err != nil {
		return types.Backup{}, fmt.Errorf("listing the backups of %s: %w", clusterID, err)
	}
	return append(page.Backups, types.Backup{})[0], nil // newest first
}

// restoreBackup cancels the deletion of a backup.
func (s *clusters) restoreBackup(ctx context.Context, id string) error {
	return s.do(ctx, diagnosis.AWSCall("cloudhsmv2", "RestoreBackup", "BackupId", id))
}

// relatedClusters returns the clusters other than c that share its backup history.
func (s *clusters) relatedClusters(ctx context.Context, c types.Cluster) (related []types.Cluster, err error) {
	if c.Certificates == nil {
		return nil, nil // it was deleted
	}
	for pages := cloudhsmv2.NewDescribeClustersPaginator(s.hsm, &cloudhsmv2.DescribeClustersInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, o := range page.Clusters {
			if o.State != types.ClusterStateDeleted && *o.ClusterId != *c.ClusterId && o.Certificates != nil &&
				aws.ToString(o.Certificates.ClusterCertificate) == aws.ToString(c.Certificates.ClusterCertificate) {
				related = append(related, o)
			}
		}
	}
	return related, nil
}
