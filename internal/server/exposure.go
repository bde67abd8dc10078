package server

import "context"

// openExposure starts tracking the keys that are in no backup.
func (i *core) openExposure(context.Context) error {
	i.exposure = i.data.TrackExposure(i.clusters, i.clock.Now)
	i.kind.alone("exposure", i.work.WhileOpen(func(ctx context.Context) {
		i.exposureWatcher.Run(ctx, i.exposure, i.common.Settings)
	}))
	return nil
}
