package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/provision"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/network"
	"keyward/internal/storage/sqlite"
)

// StrandedKeys are the keys in a key store whose cluster needs new HSMs.
type StrandedKeys struct {
	StoreID, StoreName, ClusterID string
	Keys                          int
}

// openDatabase opens and adapts the database that was extracted into dir.
func (a *archive) openDatabase(ctx context.Context, dir installation.Dir) (*installation.Installation, error) {
	if err := sqlite.ForgetEmptyLogs(ctx, dir.Path(installation.SQLiteFile)); err != nil {
		return nil, err
	}
	i, err := installation.OpenCopy(ctx, dir, a.seals.Key())
	if err != nil {
		return nil, err
	}
	if a.closedSince, err = i.ClosedSince(ctx); fault.UnlessNoProof(err) != nil {
		return nil, errors.Join(err, i.Close())
	}
	if err := adapt(ctx, i, a.made, a.record.Missing); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// noteLostUses restarts the keys' days without use, except after a move. An older backup of a closed installation may have been restored
// and used before.
func noteLostUses(ctx context.Context, i *installation.Installation, made, now time.Time) error {
	closed, err := i.ClosedSince(ctx)
	if fault.UnlessNoProof(err) != nil {
		return err
	}
	if closed != "" && time.Since(made) < 24*time.Hour {
		return nil
	}
	return i.DB.NoteLostUses(ctx, now)
}

// adapt changes the state that a restored installation must not take over from its original: HSMs, measurements of the disk, a closing, seals,
// deletions that are due, and how long keys were idle. Rows without a valid proof stay as they are, and stop no restore.
func adapt(ctx context.Context, i *installation.Installation, made time.Time, missing []string) error {
	offset, _ := i.ClockOffset(ctx) // 0 if it is corrupted, even without integrity protection
	now := time.Now().Add(offset).Truncate(time.Millisecond).UTC()
	if err := noteLostUses(ctx, i, made, now); err != nil {
		return err
	}
	event := i.Event(cloudtrail.RestoreEvent)
	event.Details.Add("backupTime", made.Format(time.RFC3339))
	if len(missing) > 0 {
		event.Details.Add("missing", missing)
	}
	interfaces, err := i.DB.InterfaceIDs(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(
		cloudhsm.Rebuild(ctx, i.DB.CloudHSM(), now),
		cloudhsm.DeferRebuild(ctx, i.DB.CloudHSM(), interfaces),
		connectLateStores(ctx, i),
		i.Backups().Note(ctx, nil, operator.LastBackup{Time: now}),
		i.Backups().NoteDamage(ctx, nil, nil), // it is that of an earlier backup
		i.Backups().NoteLosses(ctx, nil),      // likewise
		i.DB.RemoveSetting(ctx, nil, installation.DiskSetting),
		i.DB.RemoveSetting(ctx, nil, installation.ClosedSetting),
		i.DB.RemoveSetting(ctx, nil, installation.SpareSetting),
	); err != nil {
		return err
	}
	return i.DB.Rescue(ctx, event, now.Add(installation.RescueWindow))
}

// connectLateStores connects the key stores again that were connected while the backup ran. The copy lacks their network interfaces.
func connectLateStores(ctx context.Context, i *installation.Installation) error {
	stores, err := fault.SkipCorrupted(i.DB.KeyStores().AllKeyStores(ctx))
	for _, s := range stores {
		if err != nil || s.Proxy != nil || s.State != connection.Connected {
			continue
		}
		var interfaces []*network.Interface
		if interfaces, err = i.DB.Network().ManagedInterfaces(ctx, s.ID); err == nil && len(interfaces) == 0 {
			err = keystore.ConnectAgain(ctx, i.DB.KeyStores(), s)
		}
		if errors.Is(err, fault.ErrDamaged) { // the key store has an interface, though a corrupted one
			err = nil
		}
	}
	return err
}

var errDamagedFile = errors.New("corrupted records were found when this backup was written: keep all older backups, " +
	"and run keyward admin restore --check to list the records")

// settle prepares the restored database for the command that will use it, which may not be the one that the backup was made of.
func (t target) settle(ctx context.Context, i *installation.Installation, from *archive) (Restored, error) {
	made := Restored{Made: from.made, Gaps: from.record.Gaps, HasHsmLogs: from.hasHsmLogs, Settings: from.record.Settings}
	made.Undone = from.undone
	if from.record.Damaged {
		made.Warnings = append(made.Warnings, errDamagedFile)
	}
	if !t.Verified {
		var warning error
		if made.Keys, warning = from.checkRestored(ctx, i, t.Progress); warning != nil {
			made.Warnings = append(made.Warnings, warning)
		}
		t.Progress("restoring the database", 0)
	}
	if err := t.noteMissingEvents(ctx, i, from); err != nil {
		made.Warnings = append(made.Warnings, fmt.Errorf("recording when the restored audit log begins: %w", err))
	}
	mark, err := os.ReadFile(t.dir.Path(installation.RestoringFile))
	if err != nil {
		return made, err
	}
	if err := errors.Join(
		i.NoteRestore(ctx, mark, from.completeUntil()),
		fault.UnlessNoProof(cloudtrail.NoteRestore(ctx, i.DB.Trail())),
		i.ResetBackupFiles(ctx, from.record.ID),
	); err != nil {
		return made, err
	}
	if err := i.ResetExposure(ctx); err != nil {
		made.Warnings = append(made.Warnings, fmt.Errorf("recording which keys are backed up: %w", err))
	}
	clusters, err := i.DB.CloudHSM().AllClusters(ctx)
	if fault.UnlessNoProof(err) != nil {
		return made, err
	}
	made.HasClusters = err != nil || slices.ContainsFunc(clusters, (*cloudhsm.Cluster).Serving)
	stores, err := fault.SkipCorrupted(i.DB.KeyStores().AllKeyStores(ctx))
	if err != nil {
		return made, err
	}
	made.External = slices.DeleteFunc(stores, func(s *keystore.Record) bool { return s.Proxy == nil })
	if t.nodes && t.Move {
		if err := i.DB.PutSetting(ctx, installation.ClosedSetting, []byte(from.closedSince)); err != nil {
			return made, err
		}
		return made, packEvents(ctx, i)
	}
	if t.nodes && t.KeepHSMs {
		return made, packEvents(ctx, i)
	}
	if t.nodes {
		made.Unusable, err = settleForNodes(ctx, i)
		return made, err
	}
	if err := t.writeTrail(ctx, i); err != nil {
		made.Warnings = append(made.Warnings, err)
	}
	return made, settleForUp(ctx, i)
}

// completeUntil returns the time up to which a file has all keys.
func (a *archive) completeUntil() time.Time {
	until := a.made
	for _, gap := range a.record.Gaps {
		if gap.Since != nil && gap.Since.Before(until) {
			until = *gap.Since
		}
	}
	return until
}

// settleForUp gives an installation of `keyward serve` the access key for DIR/env that the first start of `keyward up` would create. No
// restored installation gets an example that its original lacks.
func settleForUp(ctx context.Context, i *installation.Installation) error {
	if _, err := i.CreateAdministratorKey(ctx); fault.UnlessNoProof(err) != nil {
		return err
	}
	return fault.UnlessNoProof(provision.SkipExample(ctx, i.DB))
}

// settleForNodes takes the HSMs from an installation, because no machine of the nodes may run any. Backups of clusters stay.
func settleForNodes(ctx context.Context, i *installation.Installation) (stranded []StrandedKeys, err error) {
	if err := cloudhsm.RemoveHSMs(ctx, i.DB.CloudHSM()); err != nil {
		return nil, err
	}
	stores, err := keystore.DisconnectAll(ctx, i.DB.KeyStores())
	if err != nil {
		return nil, err
	}
	for _, s := range stores {
		keys, err := i.DB.CountKeys(ctx, s.ID)
		if err != nil {
			return nil, err
		}
		if keys > 0 {
			stranded = append(stranded, StrandedKeys{s.ID, s.Name, s.ClusterID, keys})
		}
	}
	return stranded, packEvents(ctx, i)
}

// packEvents leaves no waiting events, which nodes store in another form.
func packEvents(ctx context.Context, i *installation.Installation) error {
	trail := cloudtrail.New(cloudtrail.Config{Store: i.DB.Trail(), Sealer: i.Root, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	return trail.CatchUp(ctx)
}
