package cloudtrail

import (
	"context"
	"slices"
	"time"
)

const (
	// pruneAtOnce is the number of segments in a transaction. Changes of other calls wait for it.
	pruneAtOnce = 10
	// prunePerRound is twice the number of full segments that a round can pack, so the database does not grow under endless load.
	prunePerRound = 2 * packBytes / segmentText
	// pruneSpeed is how much faster than time events may expire. If the machine has a wrong date for an hour, a day of events is lost instead of all.
	pruneSpeed = 24
)

// pruned is the time up to which events were pruned.
type pruned struct {
	upTo time.Time // of events, by the installation's clock
	at   time.Time // by the machine's monotonic clock
}

// prune deletes some segments that are in files and too old for lookups, and reports whether there may be more. If no process delivers files, it
// deletes all that are too old.
func (s *Service) prune(ctx context.Context) (more bool, err error) {
	for range prunePerRound / pruneAtOnce {
		old, err := s.expired(ctx)
		if err != nil || len(old) == 0 {
			return false, err
		}
		for _, segment := range old {
			if err := segment.index(); err != nil { // its terms stay, but no search finds them without the segment
				s.config.Log.Error("an expired part of the audit trail cannot be read; it is removed", "segment", segment.Seq, "error", err)
			}
		}
		if err := s.config.Store.Prune(ctx, old); err != nil {
			return false, err
		}
	}
	return true, nil
}

// expired returns the oldest segments that may be pruned now.
func (s *Service) expired(ctx context.Context) ([]*Segment, error) {
	end, now := s.config.Now().Add(-Retention), time.Now()
	old, err := s.config.Store.Expired(ctx, end, s.config.Dir == "", pruneAtOnce)
	if err != nil {
		return nil, err
	}
	if len(old) > 0 {
		if s.pruned.at.IsZero() {
			s.pruned = pruned{old[0].Last, now.Add(-time.Hour)}
		}
		if earliest := old[0].Last.Add(-Retention); s.pruned.upTo.Before(earliest) {
			s.pruned.upTo = earliest // after a date in 1970, pruning would take years to arrive
		}
		if limit := s.pruned.upTo.Add(pruneSpeed * now.Sub(s.pruned.at)); limit.Before(end) {
			end = limit
		}
	}
	s.pruned = pruned{end, now}
	return slices.DeleteFunc(old, func(segment *Segment) bool { return !segment.Last.Before(end) }), nil
}
