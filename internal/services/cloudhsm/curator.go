package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

const (
	// reviewTick is the time between two reviews if nothing wakes the curator.
	reviewTick = 2500 * time.Millisecond
	// inspectRetry is the time before the next attempt to compute a manifest.
	inspectRetry = time.Minute
	// damagedRetry replaces it if the backup is damaged.
	damagedRetry = 24 * time.Hour
)

// curator decides by their manifests which backups a cluster needs. It orders checkpoints (checkpoint.go), judges the
// directories of former members (directories.go), and thins out interim backups (thinning.go).
// Its fields are only caches, so another node can continue at any time.
type curator struct {
	*Service
	watches   map[string]*watch  // by cluster
	described map[string]bool    // backups that have a manifest
	failed    map[string]failure // by backup
}

// failure is a failed attempt to compute a manifest.
type failure struct {
	err   error
	retry time.Time
}

// curate works until ctx ends.
func (s *Service) curate(ctx context.Context) {
	u := &curator{Service: s, watches: make(map[string]*watch), described: make(map[string]bool), failed: make(map[string]failure)}
	ticker := time.NewTicker(min(reviewTick, s.timing.CheckpointDelay))
	defer ticker.Stop()
	reported := ""
	for {
		problem := ""
		if err := u.review(ctx); err != nil && ctx.Err() == nil {
			if problem = err.Error(); problem != reported {
				s.log.Warn("comparing the copies of clusters failed and will be retried", "error", err)
			}
		}
		reported = problem
		select {
		case <-ctx.Done():
			return
		case <-s.curating:
		case <-ticker.C:
		}
	}
}

func (s *Service) wakeCurator() { delay.Wake(s.curating) }

// review does all due work. An error with one cluster does not stop the others.
func (u *curator) review(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, makeTime)
	defer cancel()
	clusters, unproved := u.store.AllClusters(ctx)
	if err := fault.UnlessNoProof(unproved); err != nil {
		return err
	}
	all, incomplete := u.store.AllBackups(ctx)
	if err := fault.UnlessNoProof(incomplete); err != nil {
		return err
	}
	var failed error
	watches := make(map[string]*watch)
	for _, c := range clusters {
		w := cmp.Or(u.watches[c.ID], new(watch))
		watches[c.ID] = w
		if incomplete != nil { // the corrupted backup may be any cluster's latest, so only add backups
			failed = errors.Join(failed, u.orderCheckpoint(ctx, u.observe(c, nil), all, w))
			continue
		}
		err := u.reviewCluster(ctx, c, all, w)
		if unproved == nil { // the missing cluster may need any backup
			err = errors.Join(err, u.thinOut(ctx, c.ownBackups(all), clusters, w))
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", c.ID, err))
		}
	}
	u.watches = watches
	return errors.Join(failed, u.describeOne(ctx, all))
}

func (u *curator) reviewCluster(ctx context.Context, c *Cluster, all []*Backup, w *watch) error {
	s := u.observe(c, nil)
	w.current = false
	err := u.replaceCheckpoints(ctx, c, all)
	if err == nil { // otherwise checkpoints would pile up
		err = u.orderCheckpoint(ctx, s, all, w)
	}
	return errors.Join(err, u.judgeDirectories(ctx, s, all, w.current), u.resume(ctx, s, all, w))
}

// describeOne computes the manifest of one backup that has none, such as a backup of an earlier release. Other work goes first, because
// there may be hundreds.
func (u *curator) describeOne(ctx context.Context, all []*Backup) error {
	described := make(map[string]bool)
	for _, b := range all {
		described[b.ID] = u.described[b.ID]
	}
	u.described = described
	maps.DeleteFunc(u.failed, func(_ string, f failure) bool { return time.Now().After(f.retry) })
	for _, b := range slices.Backward(all) {
		if b.hasContents() && !described[b.ID] && u.failed[b.ID].err == nil {
			_, err := u.manifest(ctx, b)
			if err == nil {
				u.wakeCurator()
			}
			return err
		}
	}
	return nil
}

// manifest returns the manifest of a backup, and computes it if necessary.
func (u *curator) manifest(ctx context.Context, b *Backup) (*Manifest, error) {
	m, err := u.Manifest(ctx, b)
	if last := u.failed[b.ID]; errors.Is(err, ErrNoManifest) && time.Now().Before(last.retry) {
		err = fmt.Errorf("%w: %w", err, last.err)
	} else if errors.Is(err, ErrNoManifest) {
		if err = u.fleet.Inspect(ctx, b); err == nil {
			m, err = u.Manifest(ctx, b)
		}
		if errors.As(err, new(*BadBackup)) {
			u.failed[b.ID] = failure{err, time.Now().Add(damagedRetry)}
		} else if err != nil {
			u.failed[b.ID] = failure{err, time.Now().Add(inspectRetry)}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("listing the keys of backup %s: %w", b.ID, err)
	}
	u.described[b.ID] = true
	return m, nil
}

// onlyIn returns those of the keys that none of the backups has. A backup without a manifest has none.
func (s *Service) onlyIn(ctx context.Context, keys []hsmproto.ManifestKey, backups []*Backup) ([]hsmproto.ManifestKey, error) {
	for _, b := range backups {
		if len(keys) == 0 {
			break
		}
		m, err := s.Manifest(ctx, b)
		if errors.Is(err, ErrNoManifest) {
			continue
		}
		if err != nil {
			return nil, err
		}
		keys = (&hsmproto.Manifest{Keys: keys}).KeysNotIn(&m.Manifest)
	}
	return keys, nil
}

// discard deletes a hidden or interim backup whose keys are not needed, or in other backups. The archivist removes its contents, and later its record.
// It does nothing if one of the backups that the decision has used has changed since it was read.
func (u *curator) discard(ctx context.Context, b *Backup, used []*Backup) error {
	defer u.archivist.wake()
	err := u.store.Change(ctx, nil, func(tx Tx) error {
		for _, other := range used {
			now, err := tx.Backup(other.Scope, other.ID)
			if err != nil {
				return err
			}
			if now.State != other.State {
				return fault.ErrConflict
			}
		}
		next := *b
		next.State, next.Removal = types.BackupStateDeleted, u.now()
		if b.Kind == Directory {
			next.Removal = next.Removal.Add(deletedRetention) // its machine reads the decision
		}
		return tx.UpdateBackup(&next)
	})
	if errors.Is(err, fault.ErrConflict) || errors.Is(err, fault.ErrNotFound) {
		return nil // the next review decides again
	}
	return err
}

// list makes a hidden backup a READY one that the API shows.
func (u *curator) list(ctx context.Context, b *Backup, kind Kind) error {
	return u.archivist.updateBackup(ctx, b, func(_ Tx, b *Backup) error {
		b.Kind, b.State = kind, types.BackupStateReady
		return nil
	})
}
