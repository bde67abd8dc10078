// Package delay provides a sleep that a context can end, a wake-up call, exponential backoff, and a yield to other threads.
package delay

import (
	"context"
	"math/rand/v2"
	"time"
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
	First, Max time.Duration
	Jitter     float64 // each delay is longer or shorter by a random part of itself, at most this one

	next time.Duration // 0 before the first delay
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	d := b.next
	if d == 0 {
		d = b.First
	}
	b.next = min(2*d, b.Max)
	return d + time.Duration(float64(d)*b.Jitter*(2*rand.Float64()-1))
}

// Sleep waits for the next delay. It returns false if ctx ends first.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset makes the delays start at First again.
func (b *Backoff) Reset() { b.next = 0 }
