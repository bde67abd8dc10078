package drill

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/services/network/ec2client"
)

// rebuild replaces the key store's cluster by one that is restored from a backup, and connects the key store. Without a backup, it
// takes the newest one, which the old cluster leaves with its last HSM. Without subnets, it takes one in each Availability Zone.
func (s *Site) rebuild(ctx context.Context, backup string, subnets []ec2client.Subnet) error {
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	old, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	if backup == "" {
		if backup, err = s.lastBackup(ctx, old); err != nil {
			return err
		}
	}
	if subnets == nil {
		if subnets, err = s.onePerZone(ctx); err != nil {
			return err
		}
	}
	var ids []string
	for _, one := range subnets {
		ids = append(ids, one.ID)
	}
	err = s.follow(ctx,
		call{"CreateCluster", input{SourceBackupId: backup, SubnetIds: ids}},
		call{keyStoreCommand, input{Args: []string{
			diagnosis.ProcedureMove, s.Before.Store, "--cluster", "$CLUSTER", "--allow-missing-keys", "--yes",
		}}},
	)
	if err != nil {
		return err
	}
	return s.clusters.deleteCluster(ctx, *old.ClusterId)
}

// replaceCluster moves the key store to a copy of its cluster.
func (s *Site) replaceCluster(ctx context.Context) error { return s.rebuild(ctx, "", nil) }

// restoreCluster moves the key store to a cluster with the keys from before the drill.
func (s *Site) restoreCluster(ctx context.Context) error { return s.rebuild(ctx, s.Before.Backup, nil) }

// lastBackup deletes the HSMs of a cluster and returns its newest backup.
func (s *Site) lastBackup(ctx context.Context, c types.Cluster) (string, error) {
	if err := s.clusters.deleteHSMs(ctx, *c.ClusterId, c.Hsms); err != nil {
		return "", err
	}
	b, err := s.clusters.newestBackup(ctx, *c.ClusterId)
	return cmp.Or(aws.ToString(b.BackupId), s.Before.Backup), err
}

// onePerZone returns the subnet of the VPC with the most free addresses for each Availability Zone.
func (s *Site) onePerZone(ctx context.Context) ([]ec2client.Subnet, error) {
	all, err := s.vpc.subnets(ctx, s.Before.VPC)
	widest := make(map[string]ec2client.Subnet)
	for _, one := range all {
		if found, ok := widest[one.Zone]; !ok || found.FreeAddresses < one.FreeAddresses {
			widest[one.Zone] = one
		}
	}
	return slices.SortedFunc(maps.Values(widest), func(a, b ec2client.Subnet) int { return strings.Compare(a.Zone, b.Zone) }), err
}

// settleCluster waits until the key store's cluster is not changing.
func (s *Site) settleCluster(ctx context.Context) error {
	return await(ctx, "cluster changes to complete", stateTimeout, func() (bool, error) {
		c, err := s.storeCluster(ctx)
		return !strings.HasSuffix(string(c.State), "_IN_PROGRESS"), err
	})
}

// deleteBrokenHSMs deletes HSMs that do not work. While a cluster has one, the deletion of its last working HSM does not end.
func (s *Site) deleteBrokenHSMs(ctx context.Context) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	broken := slices.DeleteFunc(slices.Clone(c.Hsms), func(h types.Hsm) bool { return h.State != types.HsmStateDegraded })
	if len(broken) == 0 {
		return nil
	}
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, broken)
}

// deleteSpareHSMs deletes HSMs beyond the number from before the drill, if their Availability Zone has another one.
func (s *Site) deleteSpareHSMs(ctx context.Context) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	var spare []types.Hsm
	served := make(map[string]bool)
	for _, h := range c.Hsms {
		if zone := aws.ToString(h.AvailabilityZone); served[zone] && len(c.Hsms)-len(spare) > s.Before.HSMs {
			spare = append(spare, h)
		} else {
			served[zone] = true
		}
	}
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, spare)
}

// repairBackup cancels the deletion of the backup from before the drill.
func (s *Site) repairBackup(ctx context.Context) error {
	if s.Before.Backup == "" {
		return nil
	}
	found, err := s.clusters.hsm.DescribeBackups(ctx, &cloudhsmv2.DescribeBackupsInput{Filters: map[string][]string{"backupIds": {s.Before.Backup}}})
	if err != nil || len(found.Backups) == 0 || found.Backups[0].BackupState != types.BackupStatePendingDeletion {
		return err
	}
	return s.clusters.restoreBackup(ctx, s.Before.Backup)
}

// deleteSpareClusters deletes clusters that were restored during the drill and that the key store does not use.
func (s *Site) deleteSpareClusters(ctx context.Context) error {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return err
	}
	related, err := s.clusters.relatedClusters(ctx, c)
	if err != nil {
		return err
	}
	for _, spare := range related {
		if slices.Contains(s.Before.Clusters, *spare.ClusterId) {
			continue
		}
		if err := s.clusters.deleteCluster(ctx, *spare.ClusterId); err != nil {
			return fmt.Errorf("deleting the unused cluster %s: %w", aws.ToString(spare.ClusterId), err)
		}
	}
	return nil
}
