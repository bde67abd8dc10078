package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/api/xks"
	"keyward/internal/services/keystore"
)

// proxyCalls implements keystore.ProxyObserver.
type proxyCalls struct {
	requests, throttled *prometheus.CounterVec
	took                *prometheus.HistogramVec
}

// AddProxies registers the metrics of calls to the proxies of external key stores.
func (m *Metrics) AddProxies() keystore.ProxyObserver {
	p := proxyCalls{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "keyward_xks_requests_total",
			Help: "Calls to the proxy of an external key store. type is Retryable or Non-retryable; it and exception are empty for success.",
		}, []string{"key_store", "operation", "call", "type", "exception"}),
		throttled: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "keyward_xks_throttled_total",
			Help: "Operations that exceeded the request quota of an external key store.",
		}, []string{"key_store", "operation"}),
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "keyward_xks_request_duration_seconds",
			Help:    "Latency of requests to an external key store proxy.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .2, .25, .5},
		}, []string{"key_store", "call"}),
	}
	m.registry.MustRegister(p.requests, p.throttled, p.took)
	return p
}

func (p proxyCalls) Called(storeID, operation string, call xks.Call, cause xks.Cause, transient bool, took time.Duration) {
	kind := ""
	if transient {
		kind = "Retryable"
	} else if cause != "" {
		kind = "Non-retryable"
	}
	p.requests.WithLabelValues(storeID, operation, string(call), kind, string(cause)).Inc()
	p.took.WithLabelValues(storeID, string(call)).Observe(took.Seconds())
}

func (p proxyCalls) Throttled(storeID, operation string) {
	p.throttled.WithLabelValues(storeID, operation).Inc()
}

func (p proxyCalls) Deleted(storeID string) {
	for _, v := range []*prometheus.MetricVec{p.requests.MetricVec, p.throttled.MetricVec, p.took.MetricVec} {
		v.DeletePartialMatch(prometheus.Labels{"key_store": storeID})
	}
}

var (
	proxyCredential  = describe("keyward_xks_credential_timestamp_seconds", "Time when an external key store's proxy credential was set.", "key_store")
	proxyCertificate = describe("keyward_xks_certificate_expiry_timestamp_seconds", "When the certificate of a CONNECTED key store's proxy expires.", "key_store")
	proxyManagers    = describe("keyward_xks_key_managers", "Key managers behind a CONNECTED key store's proxy, by their state in its latest health check.", "key_store", "state")
	proxyReplaced    = describe("keyward_xks_replaced_keys", "Enabled KMS keys whose external key cannot decrypt their "+
		"test ciphertext.", "key_store")
)

func (w warnings) collectProxy(to chan<- prometheus.Metric, store *keystore.Record) {
	to <- gauge(proxyCredential, float64(store.Proxy.CredentialSet.Unix()), store.ID)
	to <- gauge(proxyReplaced, float64(w.Stores.ReplacedKeys(store.ID)), store.ID)
	end, managers := w.Stores.ProxyCondition(store.ID)
	if end != nil {
		to <- gauge(proxyCertificate, float64(end.Unix()), store.ID)
	}
	if managers == nil {
		return
	}
	count := map[string]float64{xks.Active: 0, xks.Degraded: 0, xks.Unavailable: 0}
	for _, m := range managers {
		count[m.Status]++
	}
	for state, n := range count {
		to <- gauge(proxyManagers, n, store.ID, state)
	}
}
