package drill

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/durable"
)

// onCluster returns a cause that changes the key store's cluster.
func onCluster(cause func(context.Context, *Site, types.Cluster) error) func(context.Context, *Site) error {
	return func(ctx context.Context, s *Site) error {
		c, err := s.storeCluster(ctx)
		if err != nil {
			return err
		}
		return cause(ctx, s, c)
	}
}

func deleteAllHSMs(ctx context.Context, s *Site, c types.Cluster) error {
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, c.Hsms)
}

func deleteStoreCluster(ctx context.Context, s *Site, c types.Cluster) error {
	return s.clusters.deleteCluster(ctx, *c.ClusterId)
}

// leaveOneHSM deletes all HSMs except the first.
func leaveOneHSM(ctx context.Context, s *Site, c types.Cluster) error {
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, c.Hsms[1:])
}

// leaveOneZone replaces all HSMs except the first by one in the same zone.
func leaveOneZone(ctx context.Context, s *Site, c types.Cluster) error {
	if _, err := s.clusters.createHSM(ctx, *c.ClusterId, *c.Hsms[0].AvailabilityZone); err != nil {
		return err
	}
	return s.clusters.deleteHSMs(ctx, *c.ClusterId, c.Hsms[1:])
}

// loseHSM takes the folder of an HSM away, as if its disk had failed.
func loseHSM(ctx context.Context, s *Site, c types.Cluster) error {
	lost, trash := *c.Hsms[0].HsmId, filepath.Join(Dir(s.Data), "lost")
	// It is moved first, because the HSM's process still writes to it.
	if err := errors.Join(durable.Mkdir(Dir(s.Data)), os.RemoveAll(trash), os.Rename(filepath.Join(s.Data, "hsms", lost), trash)); err != nil {
		return err
	}
	err := await(ctx, "HSM "+lost+" to be DEGRADED", stateTimeout, func() (bool, error) {
		now, err := s.clusters.cluster(ctx, *c.ClusterId)
		return len(activeHSMs(now)) < len(c.Hsms), err
	})
	return errors.Join(err, os.RemoveAll(trash))
}

// deleteBackups deletes all backups of the cluster. They can be restored for seven days.
func deleteBackups(ctx context.Context, s *Site, c types.Cluster) error {
	for {
		b, err := s.clusters.newestBackup(ctx, *c.ClusterId)
		if b.BackupId == nil || err != nil {
			return err
		}
		if _, err := s.clusters.hsm.DeleteBackup(ctx, &cloudhsmv2.DeleteBackupInput{BackupId: b.BackupId}); err != nil {
			return err
		}
	}
}
