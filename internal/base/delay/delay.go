// Package delay provides a sleep that a context can end, a wake-up call, exponential backoff, and a yield to other threads.
package delay

import (
	"context"
	"time"

	"github.com/sethvargo/go-retry"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Wake wakes the goroutine that receives from c, which must have the capacity 1. It never blocks: calls before the next receive count as one.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Backoff computes the delays between retries. They start at First and double up to Max. It is not safe for concurrent use.
type Backoff struct {
	First, Max    time.Duration
	JitterPercent uint64 // each delay is randomly longer or shorter by at most this much

	delays retry.Backoff // nil before the first delay
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	if b.delays == nil {
		capped := retry.WithCappedDuration(b.Max, retry.NewExponential(b.First))
		b.delays = retry.WithJitterPercent(b.JitterPercent, capped)
	}
	d, _ := b.delays.Next() // it never stops
	return d
}

// Sleep waits for the next delay. It returns false if ctx ends first.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset makes the delays start at First again.
func (b *Backoff) Reset() { b.delays = nil }
