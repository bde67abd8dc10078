package wire

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"keyward/internal/api/operation"
)

const (
	// roundSize is the number of calls that begin after a poll of the network. They take about 20 ms of CPU time.
	roundSize = 128
	// shortQueue is a length at which no call is throttled: if so few calls wait for long, other programs have the CPUs.
	shortQueue = 4 * roundSize
)

// queue makes calls wait while the CPUs are saturated. Without it they would wait unseen in their sockets, and so would health checks and
// the replies of HSMs and the database. It begins a round of calls each time that all ready sockets have been read. With an idle CPU, that
// takes microseconds. A call holds no slot, so one that waits for a stalled dependency delays no other.
type queue struct {
	clock       operation.QueueClock
	read, write *os.File // a pipe, see awaitPoll

	mu      sync.Mutex // guards the following fields
	begun   int        // calls of this round
	waiting []waiter
	running bool // run is in progress
}

type waiter struct {
	joined time.Duration // by the queue's clock
	turn   chan error
}

// wait returns when a call may begin, or an operation.Overload.
func (q *queue) wait(ctx context.Context) error {
	turn := q.join()
	if turn == nil {
		return nil
	}
	joined := time.Now()
	if err := <-turn; err != nil {
		return err
	}
	return operation.CheckClient(ctx, joined)
}

// join returns nil if the round has room.
func (q *queue) join() <-chan error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.begun >= roundSize/2 && !q.running { // early, so that calls usually need not wait
		q.running = true
		go q.run()
	}
	if q.begun < roundSize {
		q.begun++
		return nil
	}
	q.step()
	w := waiter{q.clock.Now(), make(chan error, 1)}
	if len(q.waiting) > shortQueue && q.clock.Full(len(q.waiting)) {
		q.throttle(w)
	} else {
		q.waiting = append(q.waiting, w)
	}
	return w.turn
}

// run begins rounds until no call waits.
func (q *queue) run() {
	for more := true; more; more = q.nextRound() {
		q.awaitPoll()
	}
}

// nextRound lets the oldest calls begin. It reports whether others still wait.
func (q *queue) nextRound() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.step()
	for q.begun = 0; q.begun < roundSize && len(q.waiting) > 0; q.begun++ {
		q.beginOldest()
	}
	q.running = len(q.waiting) > 0
	return q.running
}

// step advances the clock, and throttles overdue calls. Arrivals count too, because reading them makes rounds long. q.mu is held.
func (q *queue) step() {
	q.clock.Step(len(q.waiting) == 0)
	for len(q.waiting) > shortQueue && q.clock.Overdue(q.waiting[0].joined) {
		q.throttle(q.takeOldest())
	}
}

// throttle throttles a call, and lets another begin. Throttling a cheap call costs more than half as much as serving it, so at twice the
// capacity, throttling alone would use up the CPUs. q.mu is held, and the queue is not empty.
func (q *queue) throttle(w waiter) {
	w.turn <- operation.Queued
	q.beginOldest()
}

func (q *queue) beginOldest() {
	q.takeOldest().turn <- nil
	q.clock.Serve()
}

func (q *queue) takeOldest() waiter {
	w := q.waiting[0]
	q.waiting = q.waiting[1:]
	return w
}

// awaitPoll makes the pipe readable, and waits until Go's network poller reports that. The poller first reports the sockets that became
// ready before. After an error it returns at once, so calls are served without a queue.
func (q *queue) awaitPoll() {
	pipe, err := q.read.SyscallConn()
	if err != nil {
		return
	}
	var one [1]byte
	written := false
	_ = pipe.Read(func(fd uintptr) (done bool) {
		if written {
			_, _ = syscall.Read(int(fd), one[:])
			return true
		}
		_, err := q.write.Write(one[:])
		written = true
		return err != nil
	})
}
