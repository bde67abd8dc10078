package traffic

import (
	"cmp"
	"time"
)

// maxAccounts bounds memory and the metrics' labels. Only administrators can create accounts.
const maxAccounts = 10_000

// otherAccounts stands for all accounts beyond maxAccounts.
const otherAccounts = "other"

// Account is the traffic of an account during an overload.
type Account struct {
	Account   string
	Calls     int64
	Throttled int64
	Delayed   int64
}

// Total is the traffic of an account since the server has started.
type Total struct {
	Account    string
	Calls      int64
	AuditBytes int64
}

type account struct {
	total   Total
	seconds [WindowSeconds + 1]usage // a ring, like Counter.buckets
}

// account returns the counts of an account. c.mu is held.
func (c *Counter) account(id string) *account {
	if a := c.accounts[id]; a != nil {
		return a
	}
	if c.accounts == nil {
		c.accounts = map[string]*account{}
	}
	if len(c.accounts) >= maxAccounts {
		id = otherAccounts
	}

	if c.accounts[id] == nil {
		c.accounts[id] = &account{total: Total{Account: id}}
	}
	return c.accounts[id]
}

func (a *account) add(second int64, call usage) {
	a.total.Calls += call.calls
	a.total.AuditBytes += call.auditBytes

	u := &a.seconds[second%int64(len(a.seconds))]
	if u.second != second {
		*u = usage{second: second}
	}
	u.add(call)
}

// recent returns the sum of the window that ends at now.
func (a *account) recent(now time.Time) (sum usage) {
	for _, u := range a.seconds {
		if u.inWindow(now) {
			sum.add(u)
		}
	}
	return sum
}

// Totals returns an entry for each account that has made a call, in no order.
func (c *Counter) Totals() []Total {
	c.mu.Lock()
	defer c.mu.Unlock()

	totals := make([]Total, 0, len(c.accounts))
	for _, a := range c.accounts {
		totals = append(totals, a.total)
	}
	return totals
}

// WritesLittle reports whether an account has recently caused less than half as much audit data as the
// account with the most. As that one is throttled, the threshold falls and reaches the next busiest.
func (c *Counter) WritesLittle(now time.Time, id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.most.second != now.Unix() {
		c.most = usage{second: now.Unix()}
		for _, a := range c.accounts {
			c.most.auditBytes = max(c.most.auditBytes, a.recent(now).auditBytes)
		}
	}
	return 2*c.account(id).recent(now).auditBytes < c.most.auditBytes
}

// busiestAccount returns nil if no account has made a call in the window. c.mu is held.
func (c *Counter) busiestAccount(now time.Time) *Account {
	var busiest string
	var most usage
	for id, a := range c.accounts {
		if u := a.recent(now); cmp.Or(busierFirst(u, most), cmp.Compare(id, busiest)) < 0 {
			busiest, most = id, u
		}
	}

	if most.calls == 0 {
		return nil
	}
	return &Account{Account: busiest, Calls: most.calls, Throttled: most.throttled, Delayed: most.delayed}
}
