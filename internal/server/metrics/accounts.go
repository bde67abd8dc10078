package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/api/traffic"
)

var (
	accountRequests = describe("keyward_account_requests_total",
		"Authenticated API requests completed, by the caller's account.", "account")
	accountAuditBytes = describe("keyward_account_audit_bytes_total",
		"Uncompressed size of the audit events of authenticated requests, by the caller's account.", "account")
)

// AddAccounts registers the metrics of each account's traffic.
func (m *Metrics) AddAccounts(counter *traffic.Counter) {
	series := []*prometheus.Desc{accountRequests, accountAuditBytes}
	m.addCollector(series, func(_ context.Context, to chan<- prometheus.Metric) {
		for _, t := range counter.Totals() {
			to <- prometheus.MustNewConstMetric(accountRequests, prometheus.CounterValue, float64(t.Calls), t.Account)
			to <- prometheus.MustNewConstMetric(accountAuditBytes, prometheus.CounterValue, float64(t.AuditBytes), t.Account)
		}
	})
}
