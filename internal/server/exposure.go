package server

import (
	"context"

	"keyward/internal/diagnosis"
	"keyward/internal/installation"
)

// openExposure starts tracking the changes that are in no backup.
func (i *core) openExposure(context.Context) error {
	config := installation.ExposureConfig{
		Clusters: i.clusters,
		Scanner:  &i.exposureScanner,
		Flags:    i.common.Settings,
		Now:      i.clock.Now,
	}
	if i.caches != nil {
		config.CatchUp = i.caches.CatchUp
	}
	i.exposure = i.data.TrackExposure(config)

	i.background(i.exposure.ServeScans)
	i.kind.alone("exposure", i.work.WhileOpen(i.exposure.Publish))
	return nil
}

// currentFacts returns the results of the last self-checks, with the changes of a moment ago.
func (i *core) currentFacts(ctx context.Context) (diagnosis.InstallationFacts, error) {
	facts, err := i.selfCheck.Last(ctx)
	if err == nil {
		facts.Exposure, err = i.exposure.Current(ctx)
	}
	return facts, err
}
