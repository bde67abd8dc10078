package cloudtrail

import (
	"context"
	"sync"
	"time"
)

// staleTerms collects the deferrable terms of pruned segments, because deleting them one segment
// at a time is as expensive as inserting them that way. A crash leaves one batch in the index,
// where no search reads it.
type staleTerms struct {
	mu       sync.Mutex
	segments []*Segment // only Seq, Last, Count and Terms are set
	events   int64
	since    time.Time
}

func (t *staleTerms) add(segments []*Segment) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if len(t.segments) == 0 {
		t.since = time.Now()
	}
	t.segments = append(t.segments, segments...)
	for _, s := range segments {
		t.events += int64(s.Count)
	}
}

func (t *staleTerms) due() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.events >= batchEvents() || t.events > 0 && time.Since(t.since) >= batchAge
}

func (t *staleTerms) full() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.events >= maxDeferred()
}

func (t *staleTerms) take() []*Segment {
	t.mu.Lock()
	defer t.mu.Unlock()

	taken := t.segments
	t.segments, t.events = nil, 0
	return taken
}

// withholdTerms takes the terms that staleTerms should collect from segments.
func (s *Service) withholdTerms(segments []*Segment) (withheld []*Segment) {
	if !s.config.DeferIndexing || s.stale.full() || !worthDeferring(segments) {
		return nil
	}

	for _, old := range segments {
		terms := old.takeDeferrable()
		withheld = append(withheld, &Segment{Seq: old.Seq, Last: old.Last, Count: old.Count, Terms: terms})
	}
	return withheld
}

func (s *Service) removeStaleTerms(ctx context.Context) error {
	stale := s.stale.take()
	err := s.config.Store.RemoveTerms(ctx, stale)
	if err != nil {
		s.stale.add(stale)
	}
	return err
}
