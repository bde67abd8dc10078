package metrics

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
)

// invalidState is the exception for keys that are pending deletion, and for keys in key stores that cannot be used.
const invalidState = "KMSInvalidStateException"

var unusableCalls = describe("keyward_unusable_key_calls_total", "Requests that failed with "+invalidState+
	", by the key's account: the key is pending deletion, or its key store or key material cannot be used.", "account")

// AddUnusableKeys registers the metric of calls that fail with invalidState. It returns the
// implementation of wire.Config.Failed.
func (m *Metrics) AddUnusableKeys(
	accounts func(context.Context) ([]*identity.Account, error),
) func(event *audit.Event, code string) {
	calls := &unusableKeyCalls{accounts: accounts, counts: make(map[string]float64)}
	m.addCollector([]*prometheus.Desc{unusableCalls}, calls.collect)
	return calls.observe
}

type unusableKeyCalls struct {
	accounts func(context.Context) ([]*identity.Account, error)

	mu     sync.Mutex
	counts map[string]float64 // by account
}

func (u *unusableKeyCalls) observe(event *audit.Event, code string) {
	if code != invalidState {
		return
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts[keyOwner(event)]++
}

// collect begins each account with 0, so that its first failure is an increase.
func (u *unusableKeyCalls) collect(ctx context.Context, to chan<- prometheus.Metric) {
	accounts, _ := u.accounts(ctx) // the alert MetricsMissing reports a database that fails

	u.mu.Lock()
	var all []prometheus.Metric
	for _, account := range accounts {
		if _, known := u.counts[account.ID]; !known {
			u.counts[account.ID] = 0
		}
	}
	for account, n := range u.counts {
		all = append(all, prometheus.MustNewConstMetric(unusableCalls, prometheus.CounterValue, n, account))
	}
	u.mu.Unlock()

	for _, metric := range all {
		to <- metric
	}
}

// keyOwner returns the account of the key that a call has failed with. The event has a copy for
// that account if it is not the caller's, so a client cannot invent one.
func keyOwner(event *audit.Event) string {
	owner := event.Caller.Account

	for n, resource := range event.Resources {
		key, err := arn.Parse(resource.ARN)
		isAtFault := n == 0 || strings.Contains(event.ErrorMessage, resource.ARN) // ReEncrypt has two keys
		if err == nil && isAtFault && concerns(event, key.Account) {
			owner = key.Account
		}
	}
	return owner
}

func concerns(event *audit.Event, account string) bool {
	return account == event.Caller.Account ||
		slices.ContainsFunc(event.Copies, func(c audit.Copy) bool { return c.Account == account })
}
