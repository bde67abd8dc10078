// Package traffic counts calls per account and principal in memory, to detect an overload and find its source.
// The audit log has the same information, but searching it is slowest during an overload.
package traffic

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"keyward/internal/api/policy"
)

// WindowSeconds is the period that an Overload describes.
const WindowSeconds = 10

const (
	// maxTracked limits the principals per second. Later ones count only in the totals. A busy
	// principal is unlikely to be among them, because it calls early in every second.
	maxTracked  = 1000
	maxReported = 10

	sustainedSeconds = 3                     // overloaded seconds in the window; fewer are a burst
	minThrottled     = 10                    // calls per second
	minDelayed       = 200                   // calls per second
	delayThreshold   = 10 * time.Millisecond // with an idle CPU, admission takes microseconds

	// Expensive calls overload a server at rates far below those above.
	minWaiting = 50               // calls at a time, on average
	longWait   = 10 * time.Second // of a single call

	// throttledWait is the wait that a throttled call counts for, in addition to its own.
	throttledWait = time.Second
)

// Call is a completed call of an authenticated caller.
type Call struct {
	Caller     *policy.Caller
	Queued     time.Duration // the wait for admission and for expensive cryptography
	Throttled  bool          // because of overload, not because of a quota
	AuditBytes int
}

// Overload describes the traffic of an overloaded server. Nodes exchange it as JSON.
type Overload struct {
	Node      string    // empty for `keyward up`
	Time      time.Time // the end of the window, by the host's clock
	Calls     int64
	Throttled int64
	Delayed   int64    // calls that were served after waiting
	Callers   []Caller // the busiest first
	// BusiestAccount is nil if the reader may not see it, or the server does not report it.
	BusiestAccount *Account
}

// Caller is the traffic of a user or role, including all its sessions.
type Caller struct {
	PrincipalArn string
	Account      string
	Calls        int64
	Throttled    int64
}

// Counter counts the calls of one server. The zero value is ready for concurrent use.
type Counter struct {
	mu       sync.Mutex
	buckets  [WindowSeconds + 1]bucket // a ring; the current second is incomplete
	accounts map[string]*account
	most     usage // for WritesLittle
}

// usage is the sum of some calls.
type usage struct {
	second                    int64 // Unix time; set if they are the calls of one second
	calls, throttled, delayed int64
	auditBytes                int64
	waited                    time.Duration
}

func usageOf(call Call) usage {
	u := usage{calls: 1, auditBytes: int64(call.AuditBytes), waited: call.Queued}
	if call.Throttled {
		u.throttled = 1
	} else if call.Queued >= delayThreshold {
		u.delayed = 1
	}
	return u
}

func (u *usage) add(other usage) {
	u.calls += other.calls
	u.throttled += other.throttled
	u.delayed += other.delayed
	u.auditBytes += other.auditBytes
	u.waited += other.waited
}

func (u *usage) inWindow(now time.Time) bool {
	age := now.Unix() - u.second
	return age >= 1 && age <= WindowSeconds
}

// busierFirst orders callers by how much the queues have held them back, which they do to those who ask
// for more than their share. The number of calls would miss an account that makes few expensive ones.
func busierFirst(a, b usage) int {
	heldBack := func(u usage) time.Duration { return u.waited + time.Duration(u.throttled)*throttledWait }
	return cmp.Or(cmp.Compare(heldBack(b), heldBack(a)), cmp.Compare(b.calls, a.calls))
}

// bucket contains the calls of one second.
type bucket struct {
	usage
	longest time.Duration // wait
	callers map[string]*caller
}

type caller struct {
	usage
	principal, account string
}

// overloaded also considers delays, because clients with small connection pools can saturate a
// server without being throttled.
func (b *bucket) overloaded() bool {
	return b.throttled >= minThrottled || b.delayed >= max(minDelayed, b.calls/4) ||
		b.waited >= minWaiting*time.Second || b.longest >= longWait
}

// Add counts a call.
func (c *Counter) Add(now time.Time, call Call) {
	principal := call.Caller.ARN
	if session := call.Caller.Temporary; session != nil && session.Issuer != nil {
		principal = session.Issuer.ARN
	}
	second := max(now.Unix(), 0)
	u := usageOf(call)

	c.mu.Lock()
	defer c.mu.Unlock()

	c.account(call.Caller.Account).add(second, u)

	b := &c.buckets[second%int64(len(c.buckets))]
	if b.second != second || b.callers == nil {
		*b = bucket{usage: usage{second: second}, callers: map[string]*caller{}}
	}
	b.add(u)
	b.longest = max(b.longest, call.Queued)

	tracked := b.callers[principal]
	if tracked == nil {
		if len(b.callers) >= maxTracked {
			return
		}
		tracked = &caller{principal: principal, account: call.Caller.Account}
		b.callers[principal] = tracked
	}
	tracked.add(u)
}

// Overload returns the traffic of the last WindowSeconds, or nil if there was no sustained overload.
func (c *Counter) Overload(now time.Time) *Overload {
	c.mu.Lock()
	defer c.mu.Unlock()

	var window []bucket
	overloadedSeconds := 0
	for _, b := range c.buckets {
		if !b.inWindow(now) {
			continue
		}
		window = append(window, b)
		if b.overloaded() {
			overloadedSeconds++
		}
	}
	if overloadedSeconds < sustainedSeconds {
		return nil
	}

	overload := &Overload{Time: now, Callers: busiestCallers(window), BusiestAccount: c.busiestAccount(now)}
	for _, b := range window {
		overload.Calls += b.calls
		overload.Throttled += b.throttled
		overload.Delayed += b.delayed
	}
	return overload
}

func busiestCallers(window []bucket) []Caller {
	var all []caller
	index := map[string]int{}
	for _, b := range window {
		for principal, c := range b.callers {
			if i, seen := index[principal]; seen {
				all[i].add(c.usage)
			} else {
				index[principal] = len(all)
				all = append(all, *c)
			}
		}
	}

	slices.SortFunc(all, func(a, b caller) int {
		return cmp.Or(busierFirst(a.usage, b.usage), cmp.Compare(a.principal, b.principal))
	})

	var callers []Caller
	for _, c := range all[:min(len(all), maxReported)] {
		callers = append(callers, Caller{PrincipalArn: c.principal, Account: c.account, Calls: c.calls, Throttled: c.throttled})
	}
	return callers
}
