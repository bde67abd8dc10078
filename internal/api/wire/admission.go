package wire

import (
	"sync"
	"time"

	"keyward/internal/api/operation"
)

const (
	// minSlots lets enough calls share a disk sync, and is well below a key store's 1,024 sessions.
	minSlots    = 256
	slotsPerCPU = 32
	// minShare is the number of slots that a flow can use however many flows there are.
	minShare = 2
	// slotLease is the longest that a call holds its slot. A slower call is waiting for something
	// other than a CPU, such as an unresponsive HSM, and must not block the calls behind it.
	slotLease = 500 * time.Millisecond
	// stallTime is how long a flow may finish no call before it counts as stalled.
	stallTime = 750 * time.Millisecond
	// maxQueueTime is the wait after which calls are throttled. Waiting slows down a client with a
	// bounded connection pool at no cost, whereas throttling a call costs half as much as serving it.
	maxQueueTime = 3 * time.Second
	// hardQueueTime bounds the queue, and the age of the authentication on which a call proceeds.
	hardQueueTime = 4 * time.Second
)

// admission limits the number of calls in progress. Without a limit, a traffic spike would queue in
// the Go scheduler, and delay health checks and the responses of the HSMs and the database.
//
// When all slots are taken, a flow can still use an equal share of that number. So only the flows
// that cause an overload wait, and the total may exceed the limit until they have shrunk.
type admission struct {
	slots int

	mu      sync.Mutex // guards the following fields and all flows
	running int
	flows   map[flowKey]*flow // only those that hold a slot
}

// flowKey identifies the calls of one user or role to one operation.
type flowKey struct {
	owner owner
	row   *row
}

type flow struct {
	key     flowKey
	running int
	waiting []waiter // oldest first
	clock   operation.QueueClock
	moved   time.Time // when the queue formed, or a call last finished since
}

type waiter struct {
	joined   time.Duration // by the flow's clock
	decision chan queueOutcome
}

type queueOutcome int

const (
	admitted queueOutcome = iota // with a slot
	bypassed                     // without a slot
	rejected
)

func newAdmission(cpus int) *admission {
	return &admission{slots: max(minSlots, slotsPerCPU*cpus), flows: map[flowKey]*flow{}}
}

// slot is an admitted call's share of the limit. The zero value holds nothing.
type slot struct {
	flow  *flow
	lease *time.Timer
}

// acquire waits for a slot, and returns how long that took. It fails with operation.Queued.
func (a *admission) acquire(key flowKey) (s slot, waited time.Duration, err error) {
	f, decision := a.join(key)
	if decision != nil {
		joined := time.Now()
		outcome := <-decision
		waited = time.Since(joined)

		if outcome == rejected {
			return slot{}, waited, operation.Queued
		}
		if outcome == bypassed {
			return slot{}, waited, nil
		}
	}

	lease := time.AfterFunc(slotLease, func() { a.expire(f) })
	return slot{flow: f, lease: lease}, waited, nil
}

// join takes a slot and returns a nil channel, or else adds the call to its flow's queue.
func (a *admission) join(key flowKey) (*flow, <-chan queueOutcome) {
	a.mu.Lock()
	defer a.mu.Unlock()

	f := a.flows[key]
	if f == nil {
		f = &flow{key: key}
		a.flows[key] = f
	}

	if len(f.waiting) == 0 {
		if a.take(f) {
			return f, nil
		}
		f.moved = time.Now()
	}

	w := waiter{joined: f.clock.Now(), decision: make(chan queueOutcome, 1)}
	f.waiting = append(f.waiting, w)
	return f, w.decision
}

// release ends a call. Only finished calls advance the flow's clock, so a stall throttles nothing.
// Below hardQueueTime, each throttles at most one other call, so throttling cannot use up the CPUs.
func (a *admission) release(s slot) {
	f := s.flow
	if f == nil {
		return
	}
	held := s.lease.Stop()

	a.mu.Lock()
	defer a.mu.Unlock()

	if len(f.waiting) > 0 {
		f.moved = time.Now()
		f.clock.Step(false)
		if f.clock.Now()-f.waiting[0].joined > maxQueueTime {
			f.dequeue(rejected)
		}
	}
	for len(f.waiting) > 0 && f.clock.Now()-f.waiting[0].joined > hardQueueTime {
		f.dequeue(rejected)
	}

	if held {
		a.vacate(f)
	}
}

// expire ends a slot's lease. If the whole flow has stalled, it also lets all waiting calls proceed:
// the server is not overloaded, and they should get their dependency's own error or timeout.
func (a *admission) expire(f *flow) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for len(f.waiting) > 0 && time.Since(f.moved) > stallTime {
		f.dequeue(bypassed)
	}
	a.vacate(f)
}

// take gives a flow another slot if it may have one. a.mu is held.
func (a *admission) take(f *flow) bool {
	share := max(minShare, a.slots/len(a.flows))
	if a.running >= a.slots && f.running >= share {
		return false
	}

	a.running++
	f.running++
	return true
}

// vacate frees a slot and admits the flow's next calls. Other flows need no wakeup, because a flow
// with waiting calls always holds slots of its own. a.mu is held.
func (a *admission) vacate(f *flow) {
	a.running--
	f.running--

	for len(f.waiting) > 0 && a.take(f) {
		f.dequeue(admitted)
	}
	if f.running == 0 {
		delete(a.flows, f.key)
	}
}

func (f *flow) dequeue(outcome queueOutcome) {
	f.waiting[0].decision <- outcome
	f.waiting = f.waiting[1:]
}
