package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// archiveTick is the time between two runs of the archivist if nothing wakes it.
const archiveTick = 30 * time.Second

// archivist maintains existing backups: it applies retention policies, removes deleted backups and makes copies. The
// keepers make new backups.
type archivist struct {
	store   Store
	network Network
	now     func() time.Time
	horizon func(context.Context) time.Time
	log     *slog.Logger
	signal  chan struct{} // capacity 1; wakes run
}

// wake makes the archivist run now.
func (a *archivist) wake() { delay.Wake(a.signal) }

// run works until ctx ends. In each round it calls found for all clusters.
func (a *archivist) run(ctx context.Context, found func(scope arn.Scope, id string)) {
	ticker := time.NewTicker(archiveTick)
	defer ticker.Stop()
	free := make(orphans)
	for {
		if err := errors.Join(free.release(ctx, a), a.maintainBackups(ctx, found)); err != nil && ctx.Err() == nil {
			a.log.Error("maintaining clusters and backups failed", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.signal:
		case <-ticker.C:
		}
	}
}

// maintainBackups does all due work on backups. An error with one backup does not stop the others.
func (a *archivist) maintainBackups(ctx context.Context, found func(scope arn.Scope, id string)) error {
	backups, backupsErr := a.store.AllBackups(ctx)
	if err := fault.UnlessNoProof(backupsErr); err != nil {
		return err
	}
	clusters, err := a.store.AllClusters(ctx)
	for _, c := range clusters { // another process may have created it, and ended
		found(c.Scope, c.ID)
	}
	if fault.UnlessNoProof(err) != nil {
		return err
	}
	now, horizon := a.now(), a.horizon(ctx)
	if backupsErr != nil || err != nil {
		horizon = time.Time{} // nothing expires: the repair of a corrupted record may need any backup
	}
	var failed error
	removal := now.Truncate(time.Millisecond).UTC().Add(pendingDeletion)
	for _, b := range expired(backups, clusters, horizon) {
		failed = errors.Join(failed, a.ageBackup(ctx, b, horizon, types.BackupStatePendingDeletion, removal))
	}
	for _, b := range backups {
		failed = errors.Join(failed, a.maintainBackup(ctx, b, now, horizon))
	}
	return failed
}

// ageBackup takes a backup one state closer to its deletion, unless its account is closed.
func (a *archivist) ageBackup(
	ctx context.Context, b *Backup, horizon time.Time, to types.BackupState, removal time.Time,
) error {
	err := a.updateBackup(ctx, b, func(tx Tx, b *Backup) error {
		if held, err := tx.HoldsDeletions(b.Scope.Account, horizon); held || err != nil {
			return cmp.Or(err, errHeld)
		}
		return b.enter(to, removal)
	})
	if errors.Is(err, errHeld) {
		return nil
	}

	if to == types.BackupStateDeleted {
		a.wake() // to delete its contents
	}
	return err
}

var errHeld = errors.New("the deletions of the account are suspended")

// updateBackup changes a backup's record. If the record has changed since b was read, it does nothing; the next run
// decides again.
func (a *archivist) updateBackup(ctx context.Context, b *Backup, fn func(Tx, *Backup) error) error {
	var next Backup
	err := a.store.Change(ctx, nil, func(tx Tx) error {
		next = *b
		if err := fn(tx, &next); err != nil {
			return err
		}
		return tx.UpdateBackup(&next)
	})
	if errors.Is(err, fault.ErrConflict) {
		return nil
	}
	if err == nil {
		a.log.Info("backup changed state", "backup", b.ID, "state", next.State)
	}
	return err
}

// maintainBackup does the due work on one backup. The contents of a DELETED backup are deleted after its state is stored, and before
// its record.
func (a *archivist) maintainBackup(ctx context.Context, b *Backup, now, horizon time.Time) error {
	due := !b.Removal.IsZero() && horizon.After(b.Removal)
	switch {
	case b.State == types.BackupStateCreateInProgress && b.SourceBackup != "":
		return a.copyContent(ctx, b, now)
	case b.State == types.BackupStateCreateInProgress && b.Kind == Directory && !b.hasContents() && horizon.After(b.Created.Add(depositLife)):
		return a.store.Change(ctx, nil, func(tx Tx) error { return forgetDeposit(tx, b) })
	case b.State == types.BackupStatePendingDeletion && due:
		return a.ageBackup(ctx, b, horizon, types.BackupStateDeleted, now.Add(deletedRetention))
	case b.State == types.BackupStateDeleted:
		if err := dropContents(ctx, a.store, b); err != nil || !due {
			return err
		}
		return a.store.Change(ctx, nil, func(tx Tx) error { return tx.DeleteBackup(b) })
	}
	return nil
}

// copyContent completes a copy. If the source is gone or damaged, the copy fails for good.
func (a *archivist) copyContent(ctx context.Context, b *Backup, now time.Time) error {
	w := newContentWriter(ctx, a.store, b)
	err := readContents(ctx, a.store, b.SourceBackup, b.Content, w)
	if err == nil {
		_, err = w.finish()
	}
	if errors.Is(err, fault.ErrConflict) {
		return nil // another node has made the copy
	}
	if errors.As(err, new(*BadBackup)) {
		a.log.Warn("a backup cannot be copied", "backup", b.SourceBackup, "error", err)
		return a.updateBackup(ctx, b, func(_ Tx, b *Backup) error { return b.enter(types.BackupStateDeleted, now.Add(deletedRetention)) })
	}
	if err != nil {
		return fmt.Errorf("copying backup %s: %w", b.SourceBackup, err)
	}
	return a.updateBackup(ctx, b, func(_ Tx, b *Backup) error { return b.enter(types.BackupStateReady, time.Time{}) })
}
