package cloudtrail

import (
	"context"
	"slices"
)

const (
	// pruneAtOnce is the number of segments in a transaction. Changes of other calls wait for it.
	pruneAtOnce = 10
	// prunePerRound is well above the number of full segments that a round can pack, so the database does not grow under endless load.
	prunePerRound = 4 * packSegments
	// pruneEvents ends a round of dense segments earlier, because packing waits for it. An event has about a kilobyte.
	pruneEvents = 2 * packBytes >> 10
)

// prune deletes some segments that are in files and too old for lookups, and reports whether there may be more. If no process delivers files, it
// deletes all that are too old.
func (s *Service) prune(ctx context.Context) (more bool, err error) {
	more, err = s.pruneSome(ctx, func() ([]*Segment, error) { return s.expired(ctx) })
	if more || err != nil {
		return more, err
	}
	return s.pruneEarly(ctx)
}

// pruneSome deletes a round's share of the segments that next returns.
func (s *Service) pruneSome(ctx context.Context, next func() ([]*Segment, error)) (more bool, err error) {
	for segments, events := 0, 0; segments < prunePerRound && events < pruneEvents; segments += pruneAtOnce {
		old, err := next()
		if err != nil || len(old) == 0 {
			return false, err
		}
		for _, segment := range old {
			events += segment.Count
		}
		if err := s.pruneSegments(ctx, old); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (s *Service) pruneSegments(ctx context.Context, old []*Segment) error {
	if s.config.DeferIndexing {
		return s.config.Store.PruneForSweep(ctx, old)
	}

	for _, segment := range old {
		if err := segment.ReadRecords(); err != nil { // its terms stay, but no search finds them without the segment
			s.config.Log.Error("an expired part of the audit trail cannot be read; it is removed", "segment", segment.Seq, "error", err)
		}
	}

	return s.config.Store.Prune(ctx, old)
}

// expired returns the oldest segments that may be pruned now.
func (s *Service) expired(ctx context.Context) ([]*Segment, error) {
	old, err := s.config.Store.Expired(ctx, s.config.Now().Add(-Retention), s.config.Dir == "", pruneAtOnce)
	if err != nil || len(old) == 0 {
		return nil, err
	}
	end := s.config.Horizon(ctx).Add(-Retention)
	return slices.DeleteFunc(old, func(segment *Segment) bool { return !segment.Last.Before(end) }), nil
}
