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

// backupEvery is the time between periodic backups of a cluster (CloudHSM User Guide, "AWS CloudHSM cluster backups").
const backupEvery = 24 * time.Hour

// backupPending reports whether a backup of the cluster is due or in progress.
func (c *Cluster) backupPending() bool { return c.Backup != "" || c.BackupDue }

// needsBackup reports whether a backup must be started or finished at this time of the service's clock. A LastBackup in the future means
// that the clock was wrong, or is wrong now.
func (c *Cluster) needsBackup(now time.Time) bool {
	due := c.backupPending() || !now.Before(c.LastBackup.Add(backupEvery)) || now.Before(c.LastBackup)
	return c.Serving() && due
}

// backupSteps returns the step that makes a due backup. Any live HSM that holds every acknowledged write can make it.
func (s situation) backupSteps() []step {
	if !s.cluster.needsBackup(s.clock) {
		return nil
	}
	w := s.liveInStep("")
	if w == nil {
		return nil
	}
	return s.unlessBusy(backupLane, step{action: actBackup, hsm: w.ID, lane: backupLane})
}

// backupLane separates backups from other steps on the same HSM, so that a failed backup delays nothing else.
const backupLane = "backup"

// backupDone reports whether an HSM may leave the cluster as far as backups are concerned: no backup is due, or no HSM
// is left that could make it. An HSM that is only down may still make it.
func (s situation) backupDone() bool {
	if !s.cluster.Serving() || !s.cluster.backupPending() {
		return true
	}
	mayMakeIt := func(h Hsm) bool { return h.Member && h.InStep && !s.health[h.ID].FolderGone }
	return !slices.ContainsFunc(s.cluster.Hsms, mayMakeIt)
}

// requestBackup makes a backup due.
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

// makeBackup makes a backup. After a crash it begins again with the same id.
func (k *keeper) makeBackup(ctx context.Context, hsmID string) error {
	id, err := k.beginBackup(ctx)
	if err != nil || id == "" {
		return err
	}
	content, err := k.fleet.Backup(ctx, hsmID, &Backup{Scope: k.scope, ID: id, State: types.BackupStateCreateInProgress})
	if err != nil {
		return fmt.Errorf("making backup %s: %w", id, err)
	}
	defer k.archivist.wake() // the previous backup is no longer the newest and may expire
	defer k.wakeCurator()
	return k.updateRecord(ctx, func(tx Tx, c *Cluster) error {
		if c.Backup != id {
			return nil // abandoned meanwhile
		}
		b, err := tx.Backup(k.scope, id)
		if err != nil {
			return err
		}
		c.Backup, b.Content = "", content
		if err := b.enter(types.BackupStateReady, time.Time{}); err != nil {
			return err
		}
		return tx.UpdateBackup(b)
	})
}

// beginBackup records a backup, unless one is recorded already. It returns an empty id if no backup is due any longer.
func (k *keeper) beginBackup(ctx context.Context) (id string, err error) {
	err = k.updateRecord(ctx, func(tx Tx, c *Cluster) error {
		now := k.now().Truncate(time.Millisecond).UTC()
		c.skipUnusableBackup(tx)
		if id = c.Backup; id != "" || !c.needsBackup(now) || !c.hasMember() {
			return nil
		}
		id = newID("backup-")
		if _, err := c.insertBackup(tx, id, Ordinary, now); err != nil {
			return err
		}
		c.Backup, c.BackupDue, c.LastBackup = id, false, now
		return nil
	})
	return id, err
}

// skipUnusableBackup makes a new backup due if the record of the one in progress is corrupted or
// was removed. That backup could never finish, and would block all later ones.
func (c *Cluster) skipUnusableBackup(tx Tx) {
	if c.Backup == "" {
		return
	}

	_, err := tx.Backup(c.Scope, c.Backup)
	if errors.Is(err, fault.ErrNoProof) || errors.Is(err, fault.ErrNotFound) {
		c.Backup = ""
		c.BackupDue = true
	}
}

// insertBackup records a backup without contents as the cluster's newest.
func (c *Cluster) insertBackup(tx Tx, id string, kind Kind, now time.Time) (*Backup, error) {
	serial, err := c.nextSerial(tx)
	if err != nil {
		return nil, err
	}
	b := &Backup{
		Scope: c.Scope, ID: id, Created: now.Truncate(time.Millisecond).UTC(), Serial: serial, Kind: kind, State: types.BackupStateCreateInProgress,
		ClusterID: c.ID, HsmType: c.HsmType, Mode: c.Mode, ClusterCertificate: c.ClusterCertificate, TrustAnchor: c.TrustAnchor,
	}
	return b, tx.InsertBackup(b)
}

// abandonBackup ends a backup that cannot be made because no HSM is left. Its record stays as DELETED until the
// archivist has deleted its contents.
func (c *Cluster) abandonBackup(tx Tx, now time.Time) error {
	c.skipUnusableBackup(tx)
	c.BackupDue = false
	if c.Backup == "" {
		return nil
	}
	b, err := tx.Backup(c.Scope, c.Backup)
	if err != nil {
		return err
	}
	c.Backup = ""
	if err := b.enter(types.BackupStateDeleted, now.Add(deletedRetention)); err != nil {
		return err
	}
	return tx.UpdateBackup(b)
}

// restoreHsm creates an HSM from the cluster's latest backup and records it as the only member. If the backup cannot be
// restored, the HSM becomes DEGRADED with the reason, and there is no retry.
func (k *keeper) restoreHsm(ctx context.Context, c *Cluster, h *Hsm) error {
	all, err := k.backupsFor(ctx, c, needLatest)
	if err != nil {
		return err
	}
	if adopted, err := k.adoptDirectory(ctx, c, all); adopted || err != nil {
		return err // the next plan repeats the step
	}
	b := c.latestBackup(all)
	if b == nil {
		return k.failRestore(ctx, h.ID, "There is no READY backup from which the HSM could be restored.")
	}
	next := c.clone()
	next.Generation, err = k.nextGeneration(ctx, c, all)
	if err != nil {
		return err
	}
	err = k.makeHsm(ctx, next, h, hsmproto.CreateRestore, b)
	if bad, ok := errors.AsType[*BadBackup](err); ok {
		return k.failRestore(ctx, h.ID, fmt.Sprintf("Backup %s cannot be restored: %s", b.ID, bad.Reason))
	}
	return err
}

// generation returns Generation, even if a node of an earlier release has dropped it from the record.
func (c *Cluster) generation() uint64 {
	highest := c.Generation
	for _, h := range c.Hsms {
		highest = max(highest, generationOf(h.IncarnationID))
	}
	return highest
}

// nextGeneration returns a generation above all known ones. After a restore of the database, copies can be ahead of the cluster's record.
func (k *keeper) nextGeneration(ctx context.Context, c *Cluster, all []*Backup) (uint64, error) {
	highest, latest := c.generation(), c.latestBackup(all)
	for _, b := range c.ownBackups(all) {
		if b != latest && b.Kind == Ordinary {
			continue
		}
		m, err := k.Manifest(ctx, b)
		if errors.Is(err, ErrNoManifest) {
			continue
		}
		if err != nil {
			return 0, err
		}
		highest = max(highest, m.Generation)
	}
	return highest + 1, nil
}

// maxStateMessage is the maximum length of a StateMessage in characters (CloudHSM API Reference, "Hsm").
const maxStateMessage = 300

func (k *keeper) failRestore(ctx context.Context, hsmID, message string) error {
	k.log.Error("an HSM cannot be restored", "hsm", hsmID, "reason", message)
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		h := c.hsm(hsmID)
		if h == nil || h.State == types.HsmStateDeleteInProgress {
			return nil
		}
		return h.enter(types.HsmStateDegraded, message[:min(len(message), maxStateMessage)])
	})
}
