package cloudtrail

import (
	"context"
	"fmt"
	"time"
)

// Extent says how far the stored events reach. A time is zero if there is none.
type Extent struct {
	Oldest   time.Time // of the events in the database
	LastFile time.Time // when a process last delivered a file
	Gone     time.Time // the last event of the log file before those whose events are in the database
}

// Volume is an amount of events.
type Volume struct {
	Events, Segments int64
	Compressed       int64 // the bytes in Segment.Data
}

// InBackup estimates the bytes in a backup file, including the index.
func (v Volume) InBackup() int64 { return v.Compressed*5/4 + 100*v.Segments }

// InBackupSQL is InBackup for a row of the table trail_segment.
const InBackupSQL = `(length(data) * 5 / 4 + 100)`

// InDatabase estimates the bytes in the database, including the index.
func (v Volume) InDatabase() int64 { return v.Compressed*3/2 + 1000*v.Segments }

// InLogFiles estimates the bytes in log files.
func (v Volume) InLogFiles() int64 { return v.Compressed }

// Extent also reports whether any process writes log files.
func (s *Service) Extent(ctx context.Context) (_ Extent, writesFiles bool, _ error) {
	extent, err := s.config.Store.Extent(ctx)
	recent := s.config.Now().Sub(extent.LastFile) < 24*time.Hour
	return extent, s.config.Dir != "" || recent, err
}

// FileDays returns Config.Days if this process writes log files.
func (s *Service) FileDays() (days int, known bool) { return s.config.Days, s.config.Dir != "" }

// DailyVolume returns the events of the last 24 hours. It extrapolates if the database has only
// younger ones, but from no less than an hour.
func (s *Service) DailyVolume(ctx context.Context) (Volume, error) {
	const day = 24 * time.Hour

	if err := s.CatchUp(ctx); err != nil {
		return Volume{}, err
	}
	extent, err := s.config.Store.Extent(ctx)
	if err != nil {
		return Volume{}, err
	}

	now := s.config.Now()
	v, err := s.config.Store.Volume(ctx, now.Add(-day), now)
	if err != nil {
		return Volume{}, fmt.Errorf("cloudtrail: measuring the last day's events: %w", err)
	}

	observed := min(max(now.Sub(extent.Oldest), time.Hour), day)
	return v.Times(float64(day) / float64(observed)), nil
}

// Times returns a multiple of the volume.
func (v Volume) Times(factor float64) Volume {
	scale := func(n int64) int64 { return int64(float64(n) * factor) }
	return Volume{Events: scale(v.Events), Segments: scale(v.Segments), Compressed: scale(v.Compressed)}
}
