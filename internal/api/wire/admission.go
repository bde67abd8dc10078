package wire

import (
	"context"
	"sync/atomic"
	"time"

	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
)

const (
	// minSlots lets enough calls share a disk sync, and is well below a key store's 1,024 sessions.
	minSlots    = 256
	slotsPerCPU = 32
	// slotLease is the longest that a call holds its slot.
	slotLease = 500 * time.Millisecond
	// maxQueueTime is the wait after which calls are throttled. Waiting slows down a client with a
	// bounded connection pool at no cost, whereas throttling a call costs half as much as serving it.
	maxQueueTime = 3 * time.Second
	// hardQueueTime bounds the queue, and the age of the authentication on which a call proceeds.
	hardQueueTime = 4 * time.Second
)

// Limits of the queue's memory, in bytes. Connections limit the number of smaller requests.
const (
	maxSmallBody   = 16 << 10
	maxLargeBodies = 32 << 20 // of all that wait
)

// admission limits the number of calls in progress. Without a limit, a traffic spike would queue in
// the Go scheduler, and delay health checks and the responses of the HSMs and the database.
type admission struct {
	queue       fair.Queue
	largeBodies atomic.Int64 // in bytes
}

func newAdmission(cpus int) *admission {
	return &admission{queue: fair.Queue{
		Slots:    max(minSlots, slotsPerCPU*cpus),
		Elastic:  true,
		Lease:    slotLease,
		Shedding: fair.Shedding{Gradual: maxQueueTime, Limit: hardQueueTime},
	}}
}

// acquire waits for a call's turn, or fails with an operation.Overload. The slot must be released
// even then. If there is no room for its body, the call begins at once or is throttled, so large
// requests of a busy account do not affect callers within their share.
func (a *admission) acquire(ctx context.Context, action string, body []byte) (fair.Slot, error) {
	options := fair.Options{Operation: action}
	if len(body) > maxSmallBody {
		size := int64(cap(body))
		options.NoWait = a.largeBodies.Add(size) > maxLargeBodies
		defer a.largeBodies.Add(-size)
	}

	slot, err := a.queue.AcquireWith(ctx, options)
	if slot.Waited == 0 {
		return slot, err
	}

	operation.AddWait(ctx, slot.Waited)
	if err != nil {
		return slot, err
	}
	return slot, operation.CheckClient(ctx, slot.Waited)
}
