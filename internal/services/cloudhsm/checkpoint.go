package cloudhsm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// watch is what the curator remembers about a cluster. Times are by the service's clock.
type watch struct {
	progress hsmproto.Progress // of the HSM when it reported digest
	hsm      string            // its incarnation
	digest   string
	unread   time.Time // by the real clock: since when reading the digests fails

	latest       string // the ID of latestBackup
	latestDigest string

	current bool      // latestBackup has all that the cluster has
	changed time.Time // since when it has not; zero if it has
	ordered time.Time // the last checkpoint
	members []string  // incarnations at the last review
	fenced  bool      // a member has left since the last checkpoint

	uncovered map[string]string // by interim backup: the next backup, if that lacks some of its contents

	declined string // what resume has last logged
}

// orderCheckpoint records a checkpoint if one is due. The keeper makes it like an interrupted backup.
func (u *curator) orderCheckpoint(ctx context.Context, s situation, all []*Backup, w *watch) error {
	c, now := s.cluster, s.clock
	w.noteMembers(c)
	if !c.Serving() || c.backupPending() || !s.membershipApplied() || s.health[s.liveInStep("").ID].Status.Leader == "" {
		return nil
	}
	if err := u.readDigests(ctx, s, c.latestBackup(all), w); err != nil {
		if w.unread.IsZero() {
			w.unread = s.now
		}
		if s.now.Sub(w.unread) < stepTime {
			return nil // no reason to warn: the HSM may be starting or leaving
		}
		return err
	}
	w.unread = time.Time{}
	if w.current = w.digest == w.latestDigest; w.current {
		w.changed, w.fenced = time.Time{}, false
		return nil
	}
	if w.changed.IsZero() {
		w.changed = now
	}
	// Abs: the clock may have been set back.
	due := now.Sub(w.changed).Abs() >= u.timing.CheckpointDelay && now.Sub(w.ordered).Abs() >= u.timing.CheckpointInterval
	if !due && !w.fenced {
		return nil
	}
	err := u.store.Change(ctx, nil, func(tx Tx) error {
		c, err := tx.Cluster(c.Scope, c.ID)
		if err != nil || c.backupPending() || !c.hasMember() {
			return err
		}
		c.Backup = newID("backup-")
		if _, err := c.insertBackup(tx, c.Backup, Checkpoint, now); err != nil {
			return err
		}
		return tx.Update(c)
	})
	if err != nil {
		return fmt.Errorf("recording a checkpoint: %w", err)
	}
	w.changed, w.ordered, w.fenced = time.Time{}, now, false
	u.wake(c.Scope, c.ID)
	return nil
}

func (w *watch) noteMembers(c *Cluster) {
	var members []string
	for _, h := range c.Hsms {
		if h.Member {
			members = append(members, h.IncarnationID)
		}
	}
	w.fenced = w.fenced || slices.ContainsFunc(w.members, func(old string) bool { return !slices.Contains(members, old) })
	w.members = members
}

// readDigests updates the digests of the cluster and of its latest backup, which may be nil. It calls an HSM only if its log has grown.
func (u *curator) readDigests(ctx context.Context, s situation, latest *Backup, w *watch) error {
	h := s.liveInStep("")
	progress := s.health[h.ID].Status.Progress
	if progress.Audit = 0; progress != w.progress || h.IncarnationID != w.hsm {
		ctx, cancel := context.WithTimeout(ctx, stepTime)
		defer cancel()
		digest, err := u.fleet.Digest(ctx, h.ID)
		if err != nil {
			return fmt.Errorf("reading the digest of %s: %w", h.ID, err)
		}
		w.progress, w.hsm, w.digest = progress, h.IncarnationID, digest
	}
	if latest != nil && latest.ID == w.latest {
		return nil
	}
	if w.latest, w.latestDigest = "", ""; latest == nil {
		return nil
	}
	m, err := u.manifest(ctx, latest)
	if err == nil {
		w.latest, w.latestDigest = latest.ID, m.Digest
	} else if latest.Kind == Checkpoint && !errors.Is(err, ErrNoManifest) {
		return err
	}
	return nil // a checkpoint follows a backup that cannot be read
}

// replaceCheckpoints ends the checkpoints that are no longer the latest backup. The last one of a cluster without HSMs becomes an ordinary
// backup, so that its owner can see and delete it.
func (u *curator) replaceCheckpoints(ctx context.Context, c *Cluster, all []*Backup) error {
	latest := c.latestBackup(all)
	for _, b := range c.ownBackups(all) {
		var err error
		switch {
		case b.Kind != Checkpoint || b.State != types.BackupStateReady:
		case b != latest:
			listed := slices.DeleteFunc(c.copies(all), func(b *Backup) bool { return b.Hidden() || b.State != types.BackupStateReady })
			err = u.replaceCheckpoint(ctx, b, latest, listed)
		case len(c.Hsms) == 0:
			err = u.list(ctx, b, Ordinary)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceCheckpoint deletes a checkpoint, unless it has the last copy of a KMS key's material. Then it becomes an ordinary backup.
func (u *curator) replaceCheckpoint(ctx context.Context, b, latest *Backup, listed []*Backup) error {
	m, err := u.manifest(ctx, b)
	if errors.As(err, new(*BadBackup)) {
		return u.list(ctx, b, Ordinary) // its keys are unknown
	}
	if err != nil {
		return err
	}
	if _, err := u.manifest(ctx, latest); err != nil && !errors.As(err, new(*BadBackup)) {
		return err
	}
	used := []*Backup{latest}
	last, err := u.onlyIn(ctx, m.Keys, used)
	if err != nil {
		return err
	}
	var needed []KmsKey
	if len(last) > 0 {
		needed, err = u.store.KmsKeys(ctx)
		if errors.Is(err, fault.ErrNoProof) {
			return u.list(ctx, b, Ordinary) // a corrupted key may need it
		}
		if err != nil {
			return err
		}
	}
	if len(Using(last, needed)) > 0 {
		used = append(used, listed...)
		if last, err = u.onlyIn(ctx, last, listed); err != nil {
			return err
		}
	}
	if needed = Using(last, needed); len(needed) == 0 {
		return u.discard(ctx, b, used)
	}
	u.log.Warn("the material of KMS keys was deleted in the cluster, and only this backup has it", "cluster", b.ClusterID, b.Scope.LogAttr(), "backup", b.ID, "keys", nameKeys(needed))
	return u.list(ctx, b, Ordinary)
}
