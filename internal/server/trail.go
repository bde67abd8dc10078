package server

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/cloudtrail"
)

// lastDeliveryTimeout limits the indexing of events and the delivery of the trail's files when the installation closes.
const lastDeliveryTimeout = 20 * time.Second

// openTrail starts the audit trail, whose files are delivered to a directory. An empty dir means that this process delivers none. shared is
// set if other processes use the database. openTrail runs before the services are opened, so that the trail is closed after them and also
// delivers their last events, unless the directory is discarded afterwards.
func (i *core) openTrail(ctx context.Context, dir string, shared, discarded bool) error {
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
		OlderNodes: i.olderNodes,
		Regions: func(ctx context.Context, caller arn.Scope) ([]string, error) {
			return i.network.Regions(ctx, caller) // the network opens later
		},
	})
	i.onClose(func() error {
		if dir == "" || discarded || i.work.IsClosed() || i.horizon.Outvoted() {
			return nil
		}

		ctx, cancel := context.WithTimeout(context.Background(), lastDeliveryTimeout)
		defer cancel()
		err := i.trail.Deliver(ctx)
		if err != nil && !errors.Is(err, fault.ErrUpgradeUnfinished) { // the events are in the database
			i.common.Log.Error("delivering the audit trail failed; the next start does the rest",
				"error", err)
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
