package wire

import (
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/quota"
)

// A call that no policy allows is charged to the allowance of its owner. Once that is used up, such calls are throttled, and only counted
// in a summary. A refused call is charged when it has failed, and one that needs no permission before it runs.
var (
	ownerCalls = quota.Rate{PerSecond: 100, Burst: 5000}
	ownerBytes = quota.Rate{PerSecond: 250_000, Burst: 20_000_000} // of events
	// Some operations also have a lower rate. Those with the same rate share it.
	costlyCalls = quota.Rate{PerSecond: 10, Burst: 200}
	newSessions = quota.Rate{PerSecond: 0.1, Burst: 1000} // each is stored for up to 36 hours
)

const (
	maxOwners = 20_000
	// maxRegions limits an owner's Regions in a regionPeriod. Callers can invent Regions, and each gets log files and signed digests.
	maxRegions   = 128
	regionPeriod = time.Hour
)

// openActions has the operations that need no permission of their own.
var openActions = map[string]struct {
	rate     quota.Rate // zero if there is no lower rate
	liftedBy string     // another action whose permission counts too
}{
	"sts:GetCallerIdentity":        {},
	"sts:GetSessionToken":          {rate: newSessions},
	"keyward:CheckPolicy":          {rate: costlyCalls},
	"keyward:FindKeys":             {rate: costlyCalls, liftedBy: "kms:ListKeys"},
	"keyward:GetCallerPermissions": {rate: costlyCalls},
	"keyward:GetHsmAddresses":      {},
	"keyward:GetOutageGrace":       {},
	"keyward:RehearseIamCalls":     {rate: costlyCalls},
}

// budget is what an owner may use at one rate.
type budget struct {
	owner operation.Owner
	rate  quota.Rate
}

// allowances has the allowance of each owner.
type allowances struct {
	home    string // the installation's Region
	now     func() time.Time
	budgets *quota.Buckets[budget]

	mu      sync.Mutex // guards the following fields
	since   time.Time  // start of the regionPeriod
	regions map[operation.Owner][]string
}

// admit reports whether a call may run. It charges the call if it needs no permission, and has none.
func (a *allowances) admit(c *operation.Call, action string, parameters form) bool {
	open, ok := openActions[action]
	if !ok || permitted(c, action) || permitted(c, open.liftedBy) {
		return true
	}
	a.limitRegion(c.Event)

	withinRate := open.rate == (quota.Rate{}) || a.take(c.Event, 1, open.rate)
	if !withinRate && open.rate == newSessions {
		withinRate = a.takeSessionTime(c, parameters)
	}
	return withinRate && a.charge(c.Event)
}

// permitted reports whether the caller's policies allow an action on all resources.
func permitted(c *operation.Call, action string) bool {
	if action == "" {
		return false
	}
	request := c.RequestFor(operation.Resource{ARN: "*", Action: action})
	return policy.Evaluate(&request).Allowed
}

// charge takes a call and the size of its event from the owner's allowance. It returns false if that is used up.
func (a *allowances) charge(e *audit.Event) bool {
	if !a.take(e, 1, ownerCalls) {
		return false
	}
	lines, _ := e.AppendLines(nil) // the recorder reports the error
	return a.take(e, len(lines), ownerBytes)
}

func (a *allowances) take(e *audit.Event, n int, rate quota.Rate) bool {
	// With the event's time, a slow call would look like a clock that was set back, and refill the bucket.
	return a.budgets.Take(budget{operation.OwnerOf(&e.Caller), rate}, n, rate, a.now())
}

// limitRegion moves an event to the installation's Region if its owner has too many others.
func (a *allowances) limitRegion(e *audit.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if e.Time.Sub(a.since) >= regionPeriod {
		a.since, a.regions = e.Time, map[operation.Owner][]string{}
	}
	who := operation.OwnerOf(&e.Caller)
	switch used := a.regions[who]; {
	case e.Region == a.home || slices.Contains(used, e.Region):
	case len(used) < maxRegions:
		a.regions[who] = append(used, strings.Clone(e.Region)) // a substring would keep the whole header in memory
	default:
		e.Additional.Add("requestedRegion", e.Region)
		e.Region = a.home
	}
}
