package operation

import (
	"context"
	"sync"
	"time"
)

// Overload is the reason why a call is throttled although it exceeds no quota. The call must have had no effect. Package wire answers with
// the service's error for throttling.
type Overload string

// The reasons are values of a metric's label.
const (
	Queued     Overload = "queue"       // the call has waited too long behind other calls, or would
	ClientLeft Overload = "client-left" // the client has closed its connection while the call waited
	Backlog    Overload = "backlog"     // too many events wait to be packed
	Refusals   Overload = "refusals"    // the caller has too many refused calls
)

func (o Overload) Error() string { return "overload: " + string(o) }

type requestKey struct{}

// Detach returns the context of a call from that of its request, which ends when the client leaves. The result never ends, so a call that
// has begun is completed and recorded.
func Detach(request context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(request), requestKey{}, request)
}

// CheckClient returns ClientLeft if the client of a queued call has closed its connection. A short wait since joined does not
// count, because some clients close their half of the connection after the request.
func CheckClient(ctx context.Context, joined time.Time) error {
	if request, ok := ctx.Value(requestKey{}).(context.Context); ok && time.Since(joined) > maxStep && request.Err() != nil {
		return ClientLeft
	}
	return nil
}

// Limits of the wait in a queue, by its QueueClock.
const (
	maxQueued = time.Second
	maxBurst  = 2 * time.Second        // no call is throttled until the queue has existed for this time
	maxStep   = 100 * time.Millisecond // a longer pause of the queue is a stall
)

// QueueClock measures how long calls wait behind other calls. It runs only while the queue moves, so a stalled disk or database, or a
// paused process, throttles no call.
type QueueClock struct {
	mu      sync.Mutex // guards the following fields
	stepped time.Time
	now     time.Duration
	emptyAt time.Duration // when no call waited

	periodAt     time.Duration // the beginning of the present period of maxQueued
	served, pace int           // calls that began in this period, and in the one before
}

// Step notes that the queue has moved, and whether it is empty now.
func (c *QueueClock) Step(empty bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.now += min(now.Sub(c.stepped), maxStep)
	c.stepped = now
	if empty {
		c.emptyAt = c.now
	}
	if c.now-c.periodAt >= maxQueued {
		c.periodAt, c.served, c.pace = c.now, 0, c.served
	}
}

// Serve notes that a call has left the queue and begins.
func (c *QueueClock) Serve() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.served++
}

// Full reports whether a call behind so many others would be overdue at its turn. Throttling it at once takes half as much CPU time
// as throttling it then.
func (c *QueueClock) Full(waiting int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return waiting > c.pace && c.now-c.emptyAt > maxBurst
}

// Now returns the time at which a call joins the queue.
func (c *QueueClock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Overdue reports whether a call that joined at the given time must be throttled.
func (c *QueueClock) Overdue(joined time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now-joined > maxQueued && c.now-c.emptyAt > maxBurst
}
