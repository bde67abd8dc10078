package fair

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/api/operation"
)

// as returns the context of a call by "ACCOUNT/ROLE".
func as(name string) context.Context {
	account, role, _ := strings.Cut(name, "/")
	ctx := operation.Detach(context.Background())
	operation.SetOwner(ctx, operation.Owner{Account: account, ID: role})
	return ctx
}

// clients are closed-loop callers, and their results.
type clients struct {
	sync.WaitGroup

	mu                sync.Mutex
	served, throttled int
	longestWait       time.Duration
}

// start repeats a call that needs a slot for some time, on several connections, for ten seconds.
func (c *clients) start(q *Queue, name string, connections int, cost time.Duration) {
	end := time.Now().Add(10 * time.Second)
	for range connections {
		c.Go(func() {
			for time.Now().Before(end) {
				slot, err := q.Acquire(as(name))
				c.count(slot.Waited, err, time.Now().Before(end))
				time.Sleep(cost)
				slot.Release()
			}
		})
	}
}

func (c *clients) count(waited time.Duration, err error, inTime bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.longestWait = max(c.longestWait, waited)
	if err != nil {
		c.throttled++
	} else if inTime {
		c.served++
	}
}

func wantEmpty(t *testing.T, q *Queue) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()

	root := &q.tree.root
	if len(q.tree.nodes)+len(root.ready)+root.children != 0 || root.running != 0 || root.waiting != 0 {
		t.Errorf("%d nodes, %d slots and %d waiters are left", len(q.tree.nodes), root.running, root.waiting)
	}

	distinct := map[*node]bool{}
	for _, n := range q.tree.spares {
		distinct[n] = true
	}
	if len(distinct) != len(q.tree.spares) || len(distinct) > maxSpares {
		t.Errorf("%d spare nodes, of which %d are distinct", len(q.tree.spares), len(distinct))
	}
}

func TestAccountsAndRolesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		var order []string
		finish := make(chan struct{})

		for _, name := range strings.Fields("1/batch 1/batch 1/batch 1/batch 1/web 1/cron 2/app 2/app 3/app") {
			go func() {
				slot, err := q.Acquire(as(name))
				if err != nil {
					t.Error(err)
				}
				order = append(order, name)
				<-finish
				slot.Release()
			}()
			synctest.Wait()
		}
		for n := range 9 {
			if synctest.Wait(); len(order) != n+1 {
				t.Errorf("after %d calls, these have begun: %s", n, order)
			}
			finish <- struct{}{}
		}
		synctest.Wait()

		const want = "1/batch 2/app 3/app 1/web 2/app 1/cron 1/batch 1/batch 1/batch"
		if got := strings.Join(order, " "); got != want {
			t.Errorf("the order is %s, want %s", got, want)
		}
		wantEmpty(t, &q)
	})
}

func TestAccountsGetEqualTime(t *testing.T) {
	const cheap = 10 * time.Millisecond

	for _, c := range []struct {
		name                      string
		slots, roles, connections int
		cost                      time.Duration
	}{
		{"more connections", 1, 1, 200, cheap},
		{"more roles", 1, 50, 4, cheap},
		{"slower calls", 1, 1, 20, 20 * cheap},
		{"all of these, with several slots", 4, 50, 4, 20 * cheap},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &Queue{Slots: c.slots}
			var greedy, modest clients
			for n := range c.roles {
				greedy.start(q, fmt.Sprint("1/", n), c.connections, c.cost)
			}
			modest.start(q, "2/app", 8, cheap)
			greedy.Wait()
			modest.Wait()

			share := float64(modest.served) * cheap.Seconds() / 10 / float64(c.slots)
			if share < 0.45 || share > 0.55 {
				t.Errorf("%s: the modest account had %.2f of the time", c.name, share)
			}
			wantEmpty(t, q)
		})
	}
}

// Each of the small accounts has one connection, so the queue forgets it after every call.
func TestNewcomersDoNotStarveABusyAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		var busy, small clients
		busy.start(&q, "1/batch", 10, 10*time.Millisecond)
		for n := range 3 {
			small.start(&q, fmt.Sprint(n+2, "/app"), 1, 10*time.Millisecond)
		}
		busy.Wait()
		small.Wait()

		if busy.served < 150 || small.longestWait > 50*time.Millisecond {
			t.Errorf("the busy account made %d calls, and others waited %v", busy.served, small.longestWait)
		}
	})
}

func TestOnlyTheBusiestIsThrottled(t *testing.T) {
	for _, shedding := range []Shedding{
		{Limit: time.Second, Burst: 2 * time.Second, Early: true},
		{Gradual: 3 * time.Second, Limit: 4 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &Queue{Shedding: shedding}
			var busy, colleague, quiet clients
			for n := range 10 {
				busy.start(q, fmt.Sprint("1/batch-", n), 50, 10*time.Millisecond)
			}
			colleague.start(q, "1/web", 1, 10*time.Millisecond)
			quiet.start(q, "2/app", 5, 10*time.Millisecond)
			busy.Wait()
			colleague.Wait()
			quiet.Wait()

			if busy.throttled == 0 || colleague.throttled > 0 || quiet.throttled > 0 {
				t.Errorf("%+v: throttled %d, %d and %d calls", shedding, busy.throttled, colleague.throttled, quiet.throttled)
			}
			if colleague.longestWait > 300*time.Millisecond || quiet.longestWait > 150*time.Millisecond {
				t.Errorf("%+v: waits of %v and %v", shedding, colleague.longestWait, quiet.longestWait)
			}
			wantEmpty(t, q)
		})
	}
}

func TestElasticQueueGivesEachAccountItsShareAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Slots: 16, Elastic: true}
		var busy, quiet clients
		for n := range 100 {
			busy.start(q, fmt.Sprint("1/batch-", n), 3, 100*time.Millisecond)
		}
		time.Sleep(time.Second)
		quiet.start(q, "2/app", 8, 100*time.Millisecond)
		busy.Wait()
		quiet.Wait()

		// 16 slots for a second, then 8 for nine, and a few more while the roles arrive.
		if quiet.longestWait != 0 || busy.served < 800 || busy.served > 1000 {
			t.Errorf("the quiet account waited %v, and the busy one made %d calls", quiet.longestWait, busy.served)
		}
		wantEmpty(t, q)
	})
}

func TestCallsLeaveTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Timeout: time.Minute}
		first, err := q.Acquire(as("1/app"))
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(as("2/app"), time.Second)
		defer cancel()
		if slot, err := q.Acquire(ctx); !errors.Is(err, context.DeadlineExceeded) || slot.Waited != time.Second {
			t.Errorf("with a deadline: %v after %v", err, slot.Waited)
		}
		if slot, err := q.Acquire(as("2/app")); !errors.Is(err, operation.Queued) || slot.Waited != time.Minute {
			t.Errorf("without a deadline: %v after %v", err, slot.Waited)
		}
		if slot, err := q.AcquireWith(as("2/app"), Options{NoWait: true}); !errors.Is(err, operation.Queued) || slot.Waited != 0 {
			t.Errorf("with NoWait: %v after %v", err, slot.Waited)
		}

		first.Release()
		wantEmpty(t, q)
	})
}

// Times are multiples of one unit, so that deadlines, leases and releases often coincide.
func TestRandomCallsLeaveNothingBehind(t *testing.T) {
	const unit = 10 * time.Millisecond

	for _, q := range []*Queue{
		{Slots: 3, Timeout: 20 * unit},
		{Slots: 8, Elastic: true, Lease: 2 * unit, Shedding: Shedding{Gradual: unit, Limit: 2 * unit}},
		{Slots: 2, Lease: 3 * unit, Shedding: Shedding{Limit: unit, Early: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			some := func(n int) time.Duration { return time.Duration(random.IntN(n)) * unit }

			var all sync.WaitGroup
			var running atomic.Int64
			for range 5000 {
				caller := as(fmt.Sprint(random.IntN(5), "/", random.IntN(1+random.IntN(500))))
				options := Options{Operation: fmt.Sprint(random.IntN(2))}
				delay, patience, cost := some(50), some(30), some(5)

				all.Go(func() {
					time.Sleep(delay)
					ctx, cancel := context.WithTimeout(caller, patience)
					defer cancel()

					slot, err := q.AcquireWith(ctx, options)
					if err != nil {
						return
					}
					defer slot.Release()
					defer running.Add(-1)
					if n := running.Add(1); q.Lease == 0 && int(n) > q.Slots {
						t.Errorf("%d calls run at once", n)
					}
					time.Sleep(cost)
				})
			}
			all.Wait()
			synctest.Wait()
			wantEmpty(t, q)
		})
	}
}

func TestCallWithoutWaitAllocatesNothing(t *testing.T) {
	var q Queue
	ctx := as("1/app")
	allocations := testing.AllocsPerRun(100, func() {
		slot, err := q.Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		slot.Release()
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
