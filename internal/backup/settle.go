package backup

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/server/example"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/keystore"
)

// minPendingWindow is how long keys that are pending deletion exist after a restore, at least.
const minPendingWindow = 7 * 24 * time.Hour

// StrandedKeys are the keys in a key store whose cluster needs new HSMs.
type StrandedKeys struct {
	StoreID, StoreName, ClusterID string
	Keys                          int
}

// restoreDatabase extracts the archive into dir, and opens and adapts its database.
func (a *archive) restoreDatabase(ctx context.Context, dir installation.Dir, temporary bool) (*installation.Installation, error) {
	if err := a.extract(ctx, dir, temporary); err != nil {
		return nil, err
	}
	i, err := installation.OpenCopy(ctx, dir, a.seals.Key())
	if err != nil {
		return nil, err
	}
	if err := adapt(ctx, i, a.made); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// adapt changes the state that a restored installation must not take over from its original: HSMs, measurements of the disk, a closing, and
// deletions that are due.
func adapt(ctx context.Context, i *installation.Installation, made time.Time) error {
	offset, err := i.ClockOffset(ctx)
	if err != nil {
		return err
	}
	now := time.Now().Add(offset).Truncate(time.Millisecond).UTC()
	event := i.Event("RestoreInstallation")
	event.Details.Add("backupTime", made.Format(time.RFC3339))
	if err := errors.Join(
		cloudhsm.Rebuild(ctx, i.DB.CloudHSM(), now),
		i.Backups().Note(ctx, nil, operator.LastBackup{Time: now}),
		i.DB.RemoveSetting(ctx, nil, installation.DiskSetting),
		i.DB.RemoveSetting(ctx, nil, installation.ClosedSetting),
	); err != nil {
		return err
	}
	return i.DB.Rescue(ctx, event, now.Add(minPendingWindow))
}

// settle prepares the restored database for the command that will use it, which may not be the one that the backup was made of.
func (t target) settle(ctx context.Context, i *installation.Installation) ([]StrandedKeys, error) {
	mark, err := os.ReadFile(t.dir.Path(installation.RestoringFile))
	if err != nil {
		return nil, err
	}
	if err := i.DB.PutSetting(ctx, installation.RestoreSetting, mark); err != nil {
		return nil, err
	}
	if t.nodes {
		return settleForNodes(ctx, i)
	}
	return nil, settleForUp(ctx, i)
}

// settleForUp gives an installation of `keyward serve` the access key for DIR/env that the first start of `keyward up` would create. Later
// starts do not build the example.
func settleForUp(ctx context.Context, i *installation.Installation) error {
	if created, err := i.CreateAdministratorKey(ctx); !created {
		return err
	}
	return example.Skip(ctx, i.DB, i.Root)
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
	// Nodes store waiting events in another form.
	trail := cloudtrail.New(cloudtrail.Config{Store: i.DB.Trail(), Sealer: i.Root, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	return stranded, trail.CatchUp(ctx)
}
