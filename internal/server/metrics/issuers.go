package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/services/identity/oidc"
)

var (
	issuerUp = describe("keyward_issuer_up",
		"1 if the last fetch of an identity provider's keys succeeded, 0 if it failed.", "account", "issuer")
	issuerKeysLeft = describe("keyward_issuer_keys_remaining_seconds",
		"How long an identity provider's tokens can be verified without another successful fetch of its keys.", "account", "issuer")
)

// AddIssuers registers the metrics of the identity providers whose keys the process has fetched.
func (m *Metrics) AddIssuers(v *oidc.Verifier) {
	m.addCollector([]*prometheus.Desc{issuerUp, issuerKeysLeft}, func(_ context.Context, to chan<- prometheus.Metric) {
		for _, s := range v.Cached() {
			if s.Failing || s.Remaining > 0 { // otherwise the first fetch still runs
				to <- gauge(issuerUp, oneIf(!s.Failing), s.Account, s.Issuer)
				to <- gauge(issuerKeysLeft, s.Remaining.Seconds(), s.Account, s.Issuer)
			}
		}
	})
}
