package quota

import (
	"sync"
	"time"
)

// Queue delays requests that exceed a rate. It is for callers that have not authenticated: however many requests they send,
// the work for them takes a bounded share of the CPUs.
type Queue struct {
	rate    Rate
	longest time.Duration

	mu     sync.Mutex // guards bucket
	bucket Bucket
}

// NewQueue lets requests through at a rate, in the order in which they join. None waits for longer than longest.
func NewQueue(rate Rate, longest time.Duration) *Queue { return &Queue{rate: rate, longest: longest} }

// Join returns how long a request must wait. It reports false if the queue is full; the request has no place in it then.
func (q *Queue) Join(now time.Time) (wait time.Duration, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	// Requests that wait have taken their tokens in advance.
	advance := q.rate
	advance.Burst += q.longest.Seconds() * q.rate.PerSecond
	if !q.bucket.Take(1, advance, now) {
		return 0, false
	}
	return max(0, q.bucket.full.Sub(now)-q.rate.fillTime()), true
}
