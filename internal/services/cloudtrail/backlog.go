package cloudtrail

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"keyward/internal/base/delay"
)

const (
	// throttledBacklog is the growth of the backlog, in bytes, at which throttling begins. Packing has not rested for a while then.
	throttledBacklog = urgentBacklog * 3 / 2
	// backlogMargin is the further growth at which all calls are throttled.
	backlogMargin = throttledBacklog / 3
	// packStall is the time without a transaction after which packing counts as stopped, not as slow.
	packStall = 30 * time.Second
)

// backlogBound bounds the events that wait because packing is slower than calls. It ignores the growth while packing was stopped,
// by damage or an outage: throttling would not repair that, and would prolong the outage.
type backlogBound struct {
	mu      sync.Mutex // guards the following fields
	packed  time.Time  // of the last transaction; zero after a failure
	resumed time.Time  // when packing was last found stopped, by the installation's clock
	least   int64      // the smallest backlog since then: in batches at a node, because their mean size varies, and otherwise in bytes
	growth  int64      // from least to the last transaction, in bytes
	share   float64    // of calls that are throttled
}

// note records the backlog after an attempt to pack. It counts as a success if another node has packed the same events.
func (b *backlogBound) note(done progress, backlog int64, now time.Time, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.packed = time.Time{}
		return
	}
	stopped, unit := time.Since(b.packed) > packStall, max(done.MeanSize, 1)
	if stopped {
		b.resumed = now
	}
	// The events of an outage arrive after its end, from the nodes' outage directories.
	if stopped || done.oldest.Before(b.resumed) || backlog/unit < b.least {
		b.least = backlog / unit
	}
	growth := backlog - b.least*unit
	b.share = float64(min(growth, b.growth)-throttledBacklog) / backlogMargin // a single estimate of a node can be far too high
	b.packed, b.growth = time.Now(), growth
}

// Behind reports whether a call must be throttled, so that packing keeps up. The share of such calls grows with the backlog.
func (s *Service) Behind() bool {
	b := &s.bound
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.share > 0 && time.Since(b.packed) <= packStall && rand.Float64() < b.share
}

// packDuring packs events while work runs, because a delivery can take minutes. The next round reports errors of packing.
func (s *Service) packDuring(ctx context.Context, work func()) {
	working, done := context.WithCancel(ctx)
	var packer sync.WaitGroup
	packer.Go(func() {
		for pause := packInterval; delay.Sleep(working, pause); {
			began := time.Now()
			more, _ := s.packSome(ctx)
			pause = s.pauseAfter(more, time.Since(began))
		}
	})
	work()
	done()
	packer.Wait()
}
