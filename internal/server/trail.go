package server

import (
	"context"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/cloudtrail"
)

// finishTimeout limits the indexing of events, and then the delivery of the trail's files, when the installation closes.
const finishTimeout = 20 * time.Second

// openTrail starts the audit trail, whose files are delivered to a directory. An empty dir means that this process delivers none. shared is
// set if other processes use the database. openTrail runs before the services are opened, so that the trail is closed after them and also
// delivers their last events.
func (i *core) openTrail(ctx context.Context, dir string, shared bool) error {
	bucket, err := cloudtrail.ChooseBucket(ctx, i.data.DB, i.common.TrailBucket)
	if err != nil {
		return err
	}
	if asked := i.common.TrailBucket; asked != "" && asked != bucket {
		i.common.Log.Warn("only the first start chooses --trail-bucket", "ignored", asked, "used", bucket)
	}
	i.trail = cloudtrail.New(cloudtrail.Config{
		Store: i.data.DB.Trail(), Sealer: i.data.Root, Dir: dir, Bucket: bucket, Shared: shared, DeferIndexing: true,
		Days: i.common.TrailDays, Now: i.clock.Now, Horizon: i.horizon.Time, Log: i.common.Log, RegionSetting: installation.RegionSetting,
		RestoreSetting: installation.RestoreSetting, ClockWrong: i.horizon.Outvoted,
		Regions: func(ctx context.Context, caller arn.Scope) ([]string, error) {
			return i.network.Regions(ctx, caller) // the network opens later
		},
	})
	i.onClose(func() error {
		if i.work.IsClosed() {
			return nil
		}

		// The events are in the database, so the next start can do the rest.
		i.finishTrail(i.trail.FlushIndex, "indexing the audit log failed; "+
			"before a rollback, start and stop this version once more")
		if dir != "" && !i.horizon.Outvoted() {
			i.finishTrail(i.trail.Deliver, "delivering the audit trail failed; the next start delivers the rest")
		}
		return nil
	})
	i.clock.OnMove(i.trail.Wake)
	i.background(i.work.WhileOpen(i.trail.Run))
	i.background(i.work.WhileOpen(i.trail.RunRemoval))
	i.kind.alone("segments", i.work.WhileOpen(i.trail.MergeSegments))
	i.kind.alone("index", lease.Unfenced(i.work.WhileOpen(i.trail.RunIndexing)))
	return nil
}

func (i *core) finishTrail(step func(context.Context) error, failure string) {
	ctx, cancel := context.WithTimeout(context.Background(), finishTimeout)
	defer cancel()

	if err := step(ctx); err != nil {
		i.common.Log.Error(failure, "error", err)
	}
}
