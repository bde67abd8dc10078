// Package traffic counts recent calls per principal in memory, to detect an overload and find its source.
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
)

// Call is a completed call of an authenticated caller.
type Call struct {
	Caller    *policy.Caller
	Queued    time.Duration // the wait for admission
	Throttled bool          // because of overload, not because of a quota
}

// Overload describes the traffic of an overloaded server. Nodes exchange it as JSON.
type Overload struct {
	Node      string    // empty for `keyward up`
	Time      time.Time // the end of the window, by the host's clock
	Calls     int64
	Throttled int64
	Delayed   int64    // calls that were served after waiting for admission
	Callers   []Caller // the busiest first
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
	mu      sync.Mutex
	buckets [WindowSeconds + 1]bucket // a ring; the current second is incomplete
}

// bucket contains the calls of one second.
type bucket struct {
	second                    int64 // Unix time
	calls, throttled, delayed int64
	callers                   map[string]*Caller
}

// overloaded also considers delays, because clients with small connection pools can saturate a
// server without being throttled.
func (b *bucket) overloaded() bool {
	return b.throttled >= minThrottled || b.delayed >= max(minDelayed, b.calls/4)
}

// Add counts a call.
func (c *Counter) Add(now time.Time, call Call) {
	principal := call.Caller.ARN
	if session := call.Caller.Temporary; session != nil && session.Issuer != nil {
		principal = session.Issuer.ARN
	}
	second := max(now.Unix(), 0)

	c.mu.Lock()
	defer c.mu.Unlock()

	b := &c.buckets[second%int64(len(c.buckets))]
	if b.second != second || b.callers == nil {
		*b = bucket{second: second, callers: map[string]*Caller{}}
	}

	b.calls++
	if call.Throttled {
		b.throttled++
	} else if call.Queued >= delayThreshold {
		b.delayed++
	}

	caller := b.callers[principal]
	if caller == nil {
		if len(b.callers) >= maxTracked {
			return
		}
		caller = &Caller{PrincipalArn: principal, Account: call.Caller.Account}
		b.callers[principal] = caller
	}

	caller.Calls++
	if call.Throttled {
		caller.Throttled++
	}
}

// Overload returns the traffic of the last WindowSeconds, or nil if there was no sustained overload.
func (c *Counter) Overload(now time.Time) *Overload {
	c.mu.Lock()
	defer c.mu.Unlock()

	var window []bucket
	overloadedSeconds := 0
	for _, b := range c.buckets {
		if age := now.Unix() - b.second; age < 1 || age > WindowSeconds {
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

	overload := &Overload{Time: now, Callers: busiestCallers(window)}
	for _, b := range window {
		overload.Calls += b.calls
		overload.Throttled += b.throttled
		overload.Delayed += b.delayed
	}
	return overload
}

func busiestCallers(window []bucket) []Caller {
	var callers []Caller
	index := map[string]int{}
	for _, b := range window {
		for principal, caller := range b.callers {
			if i, seen := index[principal]; seen {
				callers[i].Calls += caller.Calls
				callers[i].Throttled += caller.Throttled
			} else {
				index[principal] = len(callers)
				callers = append(callers, *caller)
			}
		}
	}

	slices.SortFunc(callers, func(a, b Caller) int {
		return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.PrincipalArn, b.PrincipalArn))
	})
	return callers[:min(len(callers), maxReported)]
}
