package material

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/operation"
)

// maxWait is how long a request waits for a free slot at most, even if the queue does not move.
const maxWait = 20 * time.Second

// Limits of a group of finished requests; see releaseInGroup.
const (
	maxGroup      = 16
	queuePerGroup = 4                      // a group has at most one request for this many that wait for a slot
	maxGroupWait  = 100 * time.Millisecond // requests may leave the queue, so a group may never fill
)

// limiter limits how many expensive operations run at once, so that short requests do not wait for a CPU.
type limiter struct {
	slots   chan struct{}
	waiting atomic.Int64 // requests without a slot
	clock   operation.QueueClock
	patient bool // requests wait for maxWait also in a queue that moves

	mu       sync.Mutex    // guards the fields below
	finished int64         // requests in the current group
	complete chan struct{} // closed when the group may continue; nil if it is empty
}

// processors is GOMAXPROCS at the start of the process. `keyward up` raises it later, for threads that wait for the disk.
var processors = runtime.GOMAXPROCS(0)

// newLimiter returns a limiter whose number of slots is a share of the CPUs, but at least 1.
func newLimiter(share float64) *limiter {
	return &limiter{slots: make(chan struct{}, max(1, int(share*float64(processors))))}
}

// newPatientLimiter returns a limiter for a queue that is no sign of overload: its operations take seconds, or need no permission.
// It also serves clients that seem to have left, because they may have closed only their half of the connection.
func newPatientLimiter(share float64) *limiter {
	return &limiter{slots: newLimiter(share).slots, patient: true}
}

// acquire waits for a free slot. It returns an operation.Overload if that takes too long, or the client has left meanwhile.
func (l *limiter) acquire(ctx context.Context) error {
	select {
	case l.slots <- struct{}{}:
		return nil
	default:
	}
	if !l.patient && l.clock.Full(int(l.waiting.Load())) {
		return operation.Queued
	}
	joined, began := l.clock.Now(), time.Now()
	if err := l.awaitSlot(ctx); err != nil || l.patient {
		return err
	}
	var err error = operation.Queued
	if !l.clock.Overdue(joined) {
		err = operation.CheckClient(ctx, began)
	}
	if err != nil {
		l.release()
		return err
	}
	l.clock.Serve()
	return nil
}

func (l *limiter) awaitSlot(ctx context.Context) error {
	l.waiting.Add(1)
	defer l.waiting.Add(-1)
	select {
	case l.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(maxWait):
		return operation.Queued
	}
}

func (l *limiter) release() {
	l.clock.Step(l.waiting.Load() == 0)
	<-l.slots
}

// releaseInGroup frees a slot. If the queue is long, it then waits until a few more requests have finished, so that their events share
// a sync of the disk. One by one, they would each need their own, with CPU time that the queue is waiting for.
func (l *limiter) releaseInGroup() {
	complete := l.joinGroup()
	l.release()
	if complete == nil {
		return
	}
	select {
	case <-complete:
	case <-time.After(maxGroupWait):
	}
}

// joinGroup adds a finished request to the current group. It returns nil if this completes the group.
func (l *limiter) joinGroup() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.finished++
	if l.finished < min(maxGroup, l.waiting.Load()/queuePerGroup) {
		if l.complete == nil {
			l.complete = make(chan struct{})
		}
		return l.complete
	}
	if l.complete != nil {
		close(l.complete)
	}
	l.finished, l.complete = 0, nil
	return nil
}
