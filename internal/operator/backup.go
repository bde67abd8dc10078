package operator

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
)

// beginBackup packs all events into the database, from which `keyward admin backup` then makes its copy. If asked to, it closes the
// installation before.
func (s *Service) beginBackup(ctx context.Context, c *operation.Call, in *BeginBackupInput) (*operation.Void, error) {
	if aws.ToBool(in.Close) {
		if err := s.config.Closing.Close(ctx, c.Event); err != nil {
			return nil, err
		}
	}
	return nil, s.config.Trail.CatchUp(ctx)
}

// backUpClusters makes a backup of each activated cluster.
func (s *Service) backUpClusters(ctx context.Context, _ *operation.Call, _ *BackUpClustersInput) (*BackUpClustersOutput, error) {
	all, err := s.config.Clusters.BackUpAll(ctx)
	if err != nil {
		return nil, err
	}
	out := &BackUpClustersOutput{Clusters: []ClusterBackup{}}
	for _, b := range all {
		r := ClusterBackup{ClusterId: &b.Cluster.ID, Complete: &b.Complete}
		if b.Backup != nil {
			r.BackupId, r.Created = &b.Backup.ID, &b.Backup.Created
		}
		out.Clusters = append(out.Clusters, r)
	}
	return out, nil
}
