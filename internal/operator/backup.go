package operator

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
)

// beginBackup packs all events into the database, from which `keyward admin backup` then makes its copy. If asked to, it closes the
// installation before.
func (s *InstallationService) beginBackup(ctx context.Context, c *operation.Call, in *BeginBackupInput) (*BeginBackupOutput, error) {
	if in.Damage != nil {
		found := diagnosis.Damage{Text: *in.Damage, Keys: strings.Fields(aws.ToString(in.DamagedKeys)), Place: aws.ToString(in.Place)}
		return &BeginBackupOutput{}, s.Backups.NoteDamage(ctx, c.Event, &found)
	}
	if in.FileId != nil {
		s.Exposure.Begin(ctx, BackupRef{ID: *in.FileId})
		if err := s.Backups.AddFile(ctx, BackupFile{
			ID: *in.FileId, Place: aws.ToString(in.Place), Machine: aws.ToString(in.Machine), Begun: s.Clock.Now().UTC().Truncate(time.Second),
			Keep: in.Keep, S3Config: aws.ToString(in.S3Config),
		}); fault.UnlessNoProof(err) != nil { // the backup reports a corrupted file list
			return nil, err
		}
	}
	out := &BeginBackupOutput{FileId: in.FileId, Settings: s.Settings}
	if aws.ToBool(in.Close) {
		if _, err := s.Clusters.AllClusters(ctx); err != nil { // a move would lose a corrupted cluster's newest keys
			return nil, err
		}
		if err := s.Closing.Close(ctx, c.Event); err != nil {
			return nil, err
		}
		journals, err := s.Closing.AbandonedJournals(ctx)
		if err != nil {
			return nil, err
		}
		out.Journals, out.HsmsClosed = journals, new(true)
	}
	err := s.Trail.CatchUp(ctx)
	if err == nil || aws.ToBool(in.Close) || ctx.Err() != nil {
		return out, err
	}
	s.Log.Error("packing events for a backup failed; it goes on without the newest ones", "error", err)
	out.Unpacked = new(true)
	return out, nil
}

// backUpClusters returns a backup of each activated cluster, and makes one if the cluster has changed.
func (s *InstallationService) backUpClusters(ctx context.Context, c *operation.Call, in *BackUpClustersInput) (*BackUpClustersOutput, error) {
	backUp := s.Clusters.BackUpAll
	if aws.ToBool(in.Checkpoints) {
		backUp = s.Clusters.CheckpointAll
	}
	all, err := backUp(ctx)
	if err != nil {
		return nil, err
	}
	out := &BackUpClustersOutput{Clusters: []ClusterBackup{}}
	var clusters, backups []string // for the event, which only the caller's account and Region have
	for _, b := range all {
		r := ClusterBackup{ClusterId: &b.Cluster.ID, Complete: &b.Complete}
		if b.Backup != nil {
			r.BackupId, r.Created = &b.Backup.ID, &b.Backup.Created
			if b.Cluster.Scope == c.Scope {
				clusters, backups = append(clusters, b.Cluster.ID), append(backups, b.Backup.ID)
			}
		}
		for _, h := range b.Cluster.Hsms {
			if h.State == types.HsmStateActive || h.State == types.HsmStateDegraded {
				r.HsmIds = append(r.HsmIds, h.ID)
			}
		}
		out.Clusters = append(out.Clusters, r)
	}
	c.Event.Response.Add("clusterIds", clusters)
	c.Event.Response.Add("backupIds", backups)
	return out, nil
}
