package cloudtrail

import (
	"context"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// Deleting a segment's terms would mean parsing its records again, and rewriting a database page for
// each key in them. So a server prunes only the segments. No search reads their terms any more, and
// once a day, a sweep deletes all terms and key uses that are old enough, even those left by a crash.

const (
	sweepCheckInterval = 10 * time.Second
	sweepRetryInterval = time.Minute
)

func (s *Service) runSweeps(ctx context.Context) {
	for pause := time.Duration(0); delay.Sleep(ctx, pause); {
		pause = sweepCheckInterval

		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			s.config.Log.Error("removing expired events from the audit log's index failed and will be retried",
				"error", err)
			pause = sweepRetryInterval
		}
	}
}

// sweep does nothing unless another day has been pruned completely.
func (s *Service) sweep(ctx context.Context) error {
	claimed, err := s.claimedBoundary(ctx)
	if fault.UnlessNoProof(err) != nil {
		return err
	}

	expiry := s.config.Now().Add(-Retention)
	day, found, err := s.config.Store.Unswept(ctx, DayOf(later(expiry, claimed)))
	if err != nil || !found {
		return err
	}

	// While the day has segments, pruning would ask for another sweep.
	oldest, err := s.config.Store.Expired(ctx, expiry, s.config.Dir == "", 1)
	if err == nil && len(oldest) == 0 && claimed.After(expiry) {
		oldest, err = s.config.Store.Archived(ctx, claimed, false, 1)
	}
	if err != nil || len(oldest) > 0 && DayOf(oldest[0].Last) <= day {
		return err
	}

	expired, err := s.expiries(ctx, s.config.Store)
	if err != nil || DayOf(later(s.config.Horizon(ctx).Add(-Retention), expired.boundary())) <= day {
		return err
	}
	return s.config.Store.Sweep(ctx, day)
}
