package cloudtrail

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/memory"
)

// The index and the usage counts are sorted by key, so indexing each transaction's events would
// rewrite a database page for every key in them. Events with many keys or callers are therefore
// stored as deferred segments, each with a summary that readers consult. RunIndexing moves the
// summaries into the tables in large, sorted batches.

const (
	// fewTerms is the number of deferrable terms that are still indexed immediately. A key has two,
	// and so does a caller.
	fewTerms = 32

	// A batch is indexed when it has batchEvents, is batchAge old, or has not grown for batchIdle.
	batchAge  = 5 * time.Minute
	batchIdle = 30 * time.Second

	// gatherTime is short enough for lookups, which first pack all waiting events.
	gatherTime = 3 * packInterval
)

// batchEvents returns the size of a full batch. Larger batches write less, but take more memory,
// and slow down lookups and shutdown.
func batchEvents() int64 {
	const most, bytesPerEvent, percentOfLimit = 250_000, 400, 8
	return memory.Part(percentOfLimit, most*bytesPerEvent) / bytesPerEvent
}

// maxDeferred returns the number of waiting events beyond which work is no longer deferred. That
// slows down packing, and finally throttles callers.
func maxDeferred() int64 { return 2 * batchEvents() }

// deferrable reports whether an attribute can have thousands of values.
func (a attribute) deferrable() bool {
	return a.key == types.LookupAttributeKeyResourceName ||
		a.key == types.LookupAttributeKeyUsername ||
		a.key == types.LookupAttributeKeyAccessKeyId
}

// worthDeferring reports whether segments have more than fewTerms different deferrable terms.
func worthDeferring(segments []*Segment) bool {
	seen := make(map[int64]bool)
	for _, s := range segments {
		for _, term := range s.Deferrable {
			seen[term] = true
			if len(seen) > fewTerms {
				return true
			}
		}
	}
	return false
}

// mayDefer reports whether new segments may be deferred. Indexing them immediately is always
// correct, so an error means no.
func (s *Service) mayDefer(ctx context.Context) bool {
	if !s.config.DeferIndexing {
		return false
	}

	deferred, err := s.config.Store.Deferred(ctx)
	return err == nil && deferred < maxDeferred()
}

// gathering reports whether the background should skip a round after it has deferred segments.
// Packing still saves the last use of each key, and in SQLite, more keys at a time share more pages.
// Nodes do not wait, because each query for a last use reads all their waiting events.
func (s *Service) gathering(idleSince time.Time) bool {
	return s.deferring.Load() && !s.config.Shared &&
		time.Since(idleSince) < gatherTime && s.config.Store.Backlog() < maxBacklog
}

// RunIndexing indexes deferred segments, and sweeps expired ones from the index, until ctx ends.
// Only one node needs to do this.
func (s *Service) RunIndexing(ctx context.Context) {
	var sweeping sync.WaitGroup // a sweep can take longer than a batch may wait
	defer sweeping.Wait()
	sweeping.Go(func() { s.runSweeps(ctx) })

	var batch batchTimer

	for pause := time.Duration(0); delay.Sleep(ctx, pause); {
		deferred, err := s.config.Store.Deferred(ctx)
		if err == nil && batch.due(deferred, time.Now()) {
			if err = s.config.Store.IndexDeferred(ctx); err == nil {
				batch.restart(time.Now())
			}
		}

		pause = packInterval
		if err != nil && ctx.Err() == nil {
			s.config.Log.Error("indexing the audit log failed and will be retried; no event is lost",
				"error", err)
			pause *= 5
		}
	}
}

// batchTimer decides when deferred segments are indexed. With the zero value, they are due.
type batchTimer struct {
	began, grew time.Time
	events      int64
}

func (b *batchTimer) restart(now time.Time) { *b = batchTimer{began: now, grew: now} }

func (b *batchTimer) due(deferred int64, now time.Time) bool {
	if deferred == 0 {
		b.restart(now)
		return false
	}
	if deferred != b.events {
		b.events, b.grew = deferred, now
	}

	return deferred >= batchEvents() ||
		now.Sub(b.began) >= batchAge || now.Sub(b.grew) >= batchIdle
}

// FlushIndex indexes all deferred segments.
func (s *Service) FlushIndex(ctx context.Context) error {
	if err := s.config.Store.IndexDeferred(ctx); err != nil {
		return fmt.Errorf("cloudtrail: indexing events: %w", err)
	}
	return nil
}
