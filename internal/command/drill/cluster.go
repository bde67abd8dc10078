package drill

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/terminal"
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

// awaitHSMs waits until the cluster has this number of HSMs, all of them active, and can be changed.
func (s *clusters) awaitHSMs(ctx context.Context, id string, count int) error {
	return await(ctx, fmt.Sprintf("cluster %s to have %d active HSMs", id, count), stateTimeout, func() (bool, error) {
		c, err := s.cluster(ctx, id)
		return len(c.Hsms) == count && len(activeHSMs(c)) == count && c.State == types.ClusterStateActive, err
	})
}

// createHSM adds an HSM to a cluster and waits until it is active.
func (s *clusters) createHSM(ctx context.Context, id, zone string) (types.Hsm, error) {
	s.report("aws cloudhsmv2 create-hsm --cluster-id %s --availability-zone %s", id, zone)
	made, err := s.hsm.CreateHsm(ctx, &cloudhsmv2.CreateHsmInput{ClusterId: &id, AvailabilityZone: &zone})
	if err != nil {
		return types.Hsm{}, err
	}
	return *made.Hsm, await(ctx, "HSM "+*made.Hsm.HsmId+" to be active", stateTimeout, func() (bool, error) {
		c, err := s.cluster(ctx, id)
		return c.State == types.ClusterStateActive && slices.ContainsFunc(activeHSMs(c), func(h types.Hsm) bool { return *h.HsmId == *made.Hsm.HsmId }), err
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
	s.report("aws cloudhsmv2 restore-backup --backup-id %s", id)
	_, err := s.hsm.RestoreBackup(ctx, &cloudhsmv2.RestoreBackupInput{BackupId: &id})
	return err
}

// createCluster creates a cluster without HSMs from a backup.
func (s *clusters) createCluster(ctx context.Context, backup string, subnets []string) (id string, err error) {
	s.report("aws cloudhsmv2 create-cluster --hsm-type hsm2m.medium --mode FIPS --source-backup-id %s --subnet-ids %s", backup, terminal.Shell(terminal.Command(subnets...)))
	made, err := s.hsm.CreateCluster(ctx, &cloudhsmv2.CreateClusterInput{
		HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SourceBackupId: &backup, SubnetIds: subnets,
	})
	if err != nil {
		return "", err
	}
	id = *made.Cluster.ClusterId
	return id, s.awaitHSMs(ctx, id, 0)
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
