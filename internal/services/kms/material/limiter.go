package material

import (
	"context"
	"runtime"
	"sync"
	"time"

	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
)

// maxWait is how long a request waits for a free slot at most, even if the queue does not move.
const maxWait = 20 * time.Second

// lastingOverload throttles requests after a second, once a burst has lasted for two.
var lastingOverload = fair.Shedding{Limit: time.Second, Burst: 2 * time.Second, Early: true}

// throttlePause delays the response to a request that is throttled on arrival. Otherwise, clients that
// repeat it at once would use up the CPUs. The request keeps its admission slot, which limits their rate.
const throttlePause = 50 * time.Millisecond

// Limits of a group of finished requests; see releaseInGroup.
const (
	maxGroup      = 16
	queuePerGroup = 4                      // a group has at most one request for this many that wait for a slot
	maxGroupWait  = 100 * time.Millisecond // requests may leave the queue, so a group may never fill
)

// limiter limits how many expensive operations run at once, so that short requests do not wait for a CPU.
type limiter struct {
	queue   fair.Queue
	patient bool // requests wait for maxWait also in a queue that moves

	mu       sync.Mutex    // guards the fields below
	finished int           // requests in the current group
	complete chan struct{} // closed when the group may continue; nil if it is empty
}

// processors is GOMAXPROCS at the start of the process. `keyward up` raises it later, for threads that wait for the disk.
var processors = runtime.GOMAXPROCS(0)

// newLimiter returns a limiter whose number of slots is a share of the CPUs, but at least 1.
func newLimiter(share float64) *limiter {
	return &limiter{queue: fair.Queue{Slots: slotsFor(share), Timeout: maxWait, Shedding: lastingOverload}}
}

// newPatientLimiter returns a limiter for a queue that is no sign of overload: its operations take seconds, or need no permission.
// It also serves clients that seem to have left, because they may have closed only their half of the connection.
func newPatientLimiter(share float64) *limiter {
	return &limiter{queue: fair.Queue{Slots: slotsFor(share), Timeout: maxWait}, patient: true}
}

func slotsFor(share float64) int { return max(1, int(share*float64(processors))) }

// acquire waits for the caller's turn. It returns an operation.Overload if that takes too long, or the client has left meanwhile.
func (l *limiter) acquire(ctx context.Context) (fair.Slot, error) {
	slot, err := l.queue.Acquire(ctx)
	operation.AddWait(ctx, slot.Waited)
	if err != nil && slot.Waited == 0 {
		time.Sleep(throttlePause)
	}
	if err != nil || l.patient {
		return slot, err
	}

	if err := operation.CheckClient(ctx, slot.Waited); err != nil {
		slot.Release()
		return fair.Slot{}, err
	}
	return slot, nil
}

// releaseInGroup frees a slot. If many requests of the caller's account wait, it then waits until a few more have finished, so that their
// events share a sync of the disk. One by one, they would each need their own, with CPU time that the queue is waiting for.
func (l *limiter) releaseInGroup(ctx context.Context, slot fair.Slot) {
	complete := l.joinGroup(l.queue.Waiting(operation.OwnerFrom(ctx).Account))
	slot.Release()
	if complete == nil {
		return
	}
	select {
	case <-complete:
	case <-time.After(maxGroupWait):
	}
}

// joinGroup adds a finished request to the current group. It returns nil if this completes the group.
func (l *limiter) joinGroup(waiting int) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.finished++
	if l.finished < min(maxGroup, waiting/queuePerGroup) {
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
