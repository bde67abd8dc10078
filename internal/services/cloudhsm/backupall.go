package cloudhsm

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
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

// BackUpAll returns a backup of each activated cluster. All that a cluster has at the time of the call is in its backup. A cluster that has not
// changed since its latest backup gets no new one. It skips corrupted clusters, which the caller
// finds when it verifies its copy of the database.
func (s *Service) BackUpAll(ctx context.Context) ([]ClusterBackup, error) {
	return s.backUpAll(ctx, Ordinary)
}

// CheckpointAll is like BackUpAll, but adds no listed backups. A checkpoint that it returns is
// deleted as soon as the cluster has a newer one.
func (s *Service) CheckpointAll(ctx context.Context) ([]ClusterBackup, error) {
	return s.backUpAll(ctx, Checkpoint)
}

func (s *Service) backUpAll(ctx context.Context, kind Kind) ([]ClusterBackup, error) {
	before, err := s.knownBackups(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := servingClusters(ctx, s.store)
	if err != nil {
		return nil, err
	}
	newest := make([]ClusterBackup, len(clusters))
	all, ctx := errgroup.WithContext(ctx)
	for i, c := range clusters {
		all.Go(func() (err error) {
			newest[i], err = s.awaitBackup(ctx, c, before, kind)
			return err
		})
	}
	return newest, all.Wait()
}

// knownBackups returns the backups that awaitBackup must not take for new ones. Corrupted backups
// have only their ID, in case they are repaired meanwhile.
func (s *Service) knownBackups(ctx context.Context) ([]*Backup, error) {
	all, err := s.store.AllBackups(ctx)
	for _, r := range fault.Corrupted(err) {
		all = append(all, &Backup{ID: r.ID()})
	}
	return all, fault.UnlessNoProof(err)
}

// awaitBackup waits until a cluster has a complete backup, or cannot get one. The backups in before may lack its newest changes.
func (s *Service) awaitBackup(ctx context.Context, c *Cluster, before []*Backup, kind Kind) (ClusterBackup, error) {
	for deadline := time.Now().Add(backupWait); ; {
		// The cluster is read first: if its record has no backup in progress, the list has the finished one.
		now, err := s.store.Cluster(ctx, c.Scope, c.ID)
		if err != nil {
			return ClusterBackup{}, err
		}
		all, incomplete := s.store.AllBackups(ctx)
		if err := fault.UnlessNoProof(incomplete); err != nil {
			return ClusterBackup{}, err
		}
		b := now.newestBackup(all, Ordinary, kind) // a checkpoint only on request: it may be deleted before the caller has copied it
		if b != nil && !slices.ContainsFunc(before, func(old *Backup) bool { return old.ID == b.ID }) {
			return ClusterBackup{now, b, true}, nil
		}
		hopeless := now.State == types.ClusterStateDegraded && len(now.ActiveHsms()) == 0
		hopeless = hopeless || s.observe(now, nil).placeCorrupted()
		if len(now.Hsms) == 0 || hopeless || !now.Serving() || time.Now().After(deadline) {
			return ClusterBackup{now, now.latestBackup(all), len(now.Hsms) == 0}, nil // the last HSM has left a backup
		}
		if incomplete != nil {
			all = nil // reuse none, because the corrupted backup may be the latest
		}
		switch reused, err := s.reuseOrOrder(ctx, now, all, kind); {
		case errors.Is(err, fault.ErrConflict): // the next round decides again
		case err != nil:
			return ClusterBackup{}, err
		case reused != nil:
			return ClusterBackup{now, reused, true}, nil
		}
		if !delay.Sleep(ctx, backupPoll) {
			return ClusterBackup{}, ctx.Err()
		}
	}
}

// reuseOrOrder returns the cluster's latest backup if that has all its contents. Otherwise it records an interim backup or a checkpoint, which
// the keeper makes like an interrupted one. It does neither while another backup is due, or no HSM could make one.
func (s *Service) reuseOrOrder(ctx context.Context, c *Cluster, all []*Backup, kind Kind) (reused *Backup, err error) {
	h, now := s.observe(c, nil).liveInStep(""), s.now().Truncate(time.Millisecond).UTC()
	if h == nil || c.needsBackup(now) {
		return nil, nil
	}
	if b := c.lastMade(all); b != nil && s.isCurrent(ctx, b, h.ID) {
		if kind == Checkpoint {
			return b, nil
		}
		return b, s.store.Change(ctx, nil, func(tx Tx) error {
			next := *b
			next.Kind, next.Interim, next.Reused = Ordinary, b.Interim || b.Kind == Checkpoint, now
			return tx.UpdateBackup(&next)
		})
	}
	defer s.wake(c.Scope, c.ID)
	return nil, s.store.Change(ctx, nil, func(tx Tx) error {
		next := c.clone()
		next.Backup = newID("backup-")
		if err := tx.Update(next); err != nil {
			return err
		}
		b, err := next.insertBackup(tx, next.Backup, kind, now)
		if err != nil || kind == Checkpoint {
			return err
		}
		b.Interim = true
		return tx.UpdateBackup(b)
	})
}

// lastMade returns the last backup or checkpoint that the cluster's HSMs have made, if it is READY. An earlier one cannot be reused: in the
// caller's copy of the database, a later one may still be READY, and a restore would start from that.
func (c *Cluster) lastMade(all []*Backup) *Backup {
	made := slices.DeleteFunc(c.ownBackups(all), func(b *Backup) bool { return b.Kind != Ordinary && b.Kind != Checkpoint })
	if len(made) == 0 || made[len(made)-1].State != types.BackupStateReady {
		return nil
	}
	return made[len(made)-1]
}

// isCurrent reports whether a backup is undamaged, and has exactly the users and keys of an HSM. After any error it is false, because a new
// backup is never wrong.
func (s *Service) isCurrent(ctx context.Context, b *Backup, hsmID string) bool {
	m, err := s.Manifest(ctx, b)
	if err != nil {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	digest, err := s.fleet.Digest(limited, hsmID)
	return err == nil && digest == m.Digest && ReadContents(ctx, s.store, b, io.Discard) == nil
}
