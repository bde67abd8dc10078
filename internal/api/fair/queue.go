// Package fair has the queue in which calls wait for a resource that all accounts share.
//
// Accounts take turns, and so do the users and roles of each account. A free slot goes to the one
// that holds the fewest slots, and among equals to the one that has held slots for the shortest time.
// So neither more connections, more roles nor slower calls get an account a larger share.
//
// A call's owner comes from its context, where package wire puts it after authentication. The queue
// remembers an owner only while it has calls, so memory is bounded by the number of calls.
package fair

import (
	"container/list"
	"context"
	"sync"
	"time"

	"keyward/internal/api/operation"
)

// minShare is the number of slots that an elastic queue gives an account however many there are.
const minShare = 2

// Queue limits how many calls use a resource at once. The zero value has one slot, and throttles
// nothing. The fields must not change after the first call.
type Queue struct {
	Slots int

	// Elastic lets a call begin although all slots are taken, if its account or its flow has less than
	// an equal share of them. So only those who cause an overload wait, and the total may exceed Slots
	// until they have shrunk.
	Elastic bool

	// Lease, if set, is the longest that a call holds its slot. A slower call is waiting for something
	// else, such as an unresponsive HSM, and must not block the calls behind it. If the whole flow has
	// stalled, its waiting calls proceed without slots, to get that dependency's own error or timeout.
	Lease time.Duration

	// Timeout, if set, throttles a call that has waited so long, even if the queue does not move.
	Timeout time.Duration

	Shedding Shedding

	mu    sync.Mutex // guards the following fields, and all nodes and waiters
	tree  tree
	clock clock
}

// Options describe a call to AcquireWith.
type Options struct {
	// Operation divides an owner's calls into flows, which also take turns.
	Operation string
	// NoWait throttles the call instead of queueing it.
	NoWait bool
}

// Slot is a call's share of the resource. The zero value holds nothing.
type Slot struct {
	// Waited is the time that the call has spent in the queue. It is also set after an error.
	Waited time.Duration

	queue *Queue
	flow  *node
	began time.Time
	lease *time.Timer
}

// waiter is a call in the line of its flow.
type waiter struct {
	joined   time.Duration // by the queue's clock
	place    *list.Element
	decision chan outcome // with capacity 1
}

type outcome int

const (
	admitted outcome = iota // with a slot
	bypassed                // without a slot
	rejected
)

// Acquire waits for the turn of the call in ctx. It fails with operation.Queued or the context's
// error. Otherwise, the caller must release the slot.
func (q *Queue) Acquire(ctx context.Context) (Slot, error) { return q.AcquireWith(ctx, Options{}) }

// AcquireWith is Acquire with options.
func (q *Queue) AcquireWith(ctx context.Context, o Options) (Slot, error) {
	flow, w, err := q.join(operation.OwnerFrom(ctx), o)
	if err != nil {
		return Slot{}, err
	}

	s := Slot{began: time.Now()}
	if w != nil {
		result, err := q.await(ctx, flow, w)
		s.Waited = time.Since(s.began)
		if result != admitted {
			return s, err
		}
		s.began = s.began.Add(s.Waited)
	}

	s.queue, s.flow = q, flow
	if q.Lease > 0 {
		s.lease = q.startLease(flow)
	}
	return s, nil
}

// join takes a slot and returns no waiter, or else adds the call to its flow's line.
func (q *Queue) join(owner operation.Owner, o Options) (*node, *waiter, error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	flow := q.tree.open(owner.Account, owner.ID, o.Operation)
	if flow.waiting == 0 && q.mayBegin(flow) {
		q.tree.take(flow)
		return flow, nil, nil
	}

	if o.NoWait || q.Shedding.full(flow, q.clock.now) {
		q.tree.close(flow)
		return nil, nil, operation.Queued
	}

	if q.tree.root.waiting == 0 {
		q.clock.resume()
	}
	if flow.waiting == 0 {
		flow.backlog = backlog{since: q.clock.now, period: q.clock.now, moved: time.Now()}
	}

	w := &waiter{joined: q.clock.now, decision: make(chan outcome, 1)}
	q.tree.push(flow, w)
	return flow, w, nil
}

// await returns the decision about a waiting call. The error is set if it was rejected.
func (q *Queue) await(ctx context.Context, flow *node, w *waiter) (outcome, error) {
	var timeout <-chan time.Time
	if q.Timeout > 0 {
		timeout = time.After(q.Timeout)
	}

	var result outcome
	var cause error = operation.Queued
	select {
	case result = <-w.decision:
	case <-timeout:
		result = q.abandon(flow, w)
	case <-ctx.Done():
		result, cause = q.abandon(flow, w), ctx.Err()
	}

	if result == rejected {
		return result, cause
	}
	return result, nil
}

// abandon rejects a waiting call, unless its turn has just come.
func (q *Queue) abandon(flow *node, w *waiter) outcome {
	q.mu.Lock()
	defer q.mu.Unlock()

	if w.place != nil {
		q.decide(flow, w, rejected)
	}
	return <-w.decision
}

// Release ends a call. It must be called only once.
func (s Slot) Release() {
	q, flow := s.queue, s.flow
	if q == nil {
		return
	}
	held := time.Since(s.began)
	expired := s.lease != nil && !s.lease.Stop()

	q.mu.Lock()
	defer q.mu.Unlock()

	if q.tree.root.waiting > 0 {
		q.clock.step()
	}
	if flow.waiting > 0 {
		flow.backlog.moved = time.Now()
		if q.Shedding.exceeds(q.Shedding.Gradual, flow, q.clock.now) {
			q.decide(flow, flow.first(), rejected)
		}
	}

	if !expired {
		q.vacate(flow, held)
	}
	q.tree.close(flow)
}

// Waiting returns the number of an account's calls that wait.
func (q *Queue) Waiting(account string) int {
	q.mu.Lock()
	defer q.mu.Unlock()

	if n := q.tree.nodes[nodeKey{&q.tree.root, account}]; n != nil {
		return n.waiting
	}
	return 0
}

// startLease returns the timer that takes a slot back.
func (q *Queue) startLease(flow *node) *time.Timer {
	return time.AfterFunc(q.Lease, func() {
		q.mu.Lock()
		defer q.mu.Unlock()

		flow.calls++ // keeps the flow, whose call may have just ended
		defer q.tree.close(flow)

		for flow.waiting > 0 && time.Since(flow.backlog.moved) > q.Lease*3/2 {
			q.decide(flow, flow.first(), bypassed)
		}
		q.vacate(flow, q.Lease)
	})
}

// mayBegin reports whether a flow may have another slot. q.mu is held.
func (q *Queue) mayBegin(flow *node) bool {
	root := &q.tree.root
	if root.running < max(q.Slots, 1) {
		return true
	}
	if !q.Elastic {
		return false
	}

	owner := flow.parent
	account := owner.parent
	share := max(minShare, q.Slots/root.children)
	return account.running < share || flow.running < share/account.children/owner.children
}

// vacate frees a slot, and admits the next calls. q.mu is held.
func (q *Queue) vacate(flow *node, held time.Duration) {
	q.tree.give(flow, held)
	if q.tree.root.waiting == 0 {
		return
	}

	// In an elastic queue, these may be below their shares although it is not their turn.
	for _, n := range [...]*node{&q.tree.root, flow.parent.parent, flow.parent, flow} {
		q.admit(n)
	}
}

// admit lets the calls below a node begin, in turn, until one may not. q.mu is held.
func (q *Queue) admit(n *node) {
	for n.waiting > 0 {
		flow := n.next()
		switch {
		case q.Shedding.exceeds(q.Shedding.Limit, flow, q.clock.now):
			q.decide(flow, flow.first(), rejected)
		case q.mayBegin(flow):
			flow.backlog.serve(q.clock.now, q.Shedding.Limit)
			q.decide(flow, flow.first(), admitted)
		default:
			return
		}
	}
}

// decide ends the wait of a call. q.mu is held.
func (q *Queue) decide(flow *node, w *waiter, result outcome) {
	q.tree.remove(flow, w)
	if result == admitted {
		q.tree.take(flow)
	} else {
		q.tree.close(flow)
	}
	w.decision <- result
}
