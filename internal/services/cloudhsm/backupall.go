package cloudhsm

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

const (
	backupPoll = 50 * time.Millisecond    // between two looks at backups that are being made
	backupWait = makeTime + maxRetryDelay // enough for a repetition
)

// ClusterBackup is the newest backup of an activated cluster.
type ClusterBackup struct {
	Cluster *Cluster
	Backup  *Backup // nil if the cluster has no backup
	// Complete is false if the cluster may have users and keys that the backup lacks, because none of its HSMs could make a new one.
	Complete bool
}

// BackUpAll makes a backup of each activated cluster that has HSMs. All that a cluster has at the time of the call is in its backup.
func (s *Service) BackUpAll(ctx context.Context) ([]ClusterBackup, error) {
	before, err := s.store.AllBackups(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := s.store.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	clusters = slices.DeleteFunc(clusters, func(c *Cluster) bool { return !c.Serving() })
	for _, c := range clusters {
		if err := s.requestBackup(ctx, c); err != nil {
			return nil, err
		}
	}
	limited, cancel := context.WithTimeout(ctx, backupWait)
	defer cancel()
	tick := time.NewTicker(backupPoll)
	defer tick.Stop()
	for {
		newest, making, err := s.newestBackups(ctx, clusters, before)
		if err != nil || !making {
			return newest, err
		}
		select {
		case <-tick.C:
		case <-limited.Done():
			return newest, ctx.Err()
		}
	}
}

func (s *Service) requestBackup(ctx context.Context, c *Cluster) error {
	if len(c.Hsms) == 0 {
		return nil // the newest backup was made when the last HSM left
	}
	err := s.store.Change(ctx, nil, func(tx Tx) error {
		now, err := tx.Cluster(c.Scope, c.ID)
		if err != nil {
			return err
		}
		now.BackupDue = true
		return tx.Update(now)
	})
	s.wake(c.Scope, c.ID)
	return err
}

// newestBackups returns the newest backup of each cluster. making is true while one of the clusters can still get a backup that is not in
// before.
func (s *Service) newestBackups(ctx context.Context, clusters []*Cluster, before []*Backup) (newest []ClusterBackup, making bool, err error) {
	all, err := s.store.AllBackups(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, c := range clusters {
		now, err := s.store.Cluster(ctx, c.Scope, c.ID)
		if err != nil {
			return nil, false, err
		}
		b := now.newestBackup(all, Ordinary) // a checkpoint may be deleted before the caller has copied it
		fresh := b != nil && !slices.ContainsFunc(before, func(old *Backup) bool { return old.ID == b.ID })
		if !fresh {
			b = now.latestBackup(all)
		}
		complete := fresh || len(now.Hsms) == 0
		newest = append(newest, ClusterBackup{now, b, complete})
		hopeless := now.State == types.ClusterStateDegraded && len(now.ActiveHsms()) == 0
		making = making || now.Serving() && !complete && !hopeless
	}
	return newest, making, nil
}
