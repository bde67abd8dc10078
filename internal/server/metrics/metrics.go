// Package metrics has the Prometheus metrics of a server. Label values come from bounded sets, never from requests: each new value costs
// memory for good. Gauges are computed only when they are scraped.
package metrics

import (
	"context"
	"crypto/tls"
	"math"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"keyward/internal/api/operation"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
)

// Metrics has a registry of its own, so that a process can run several installations.
type Metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	took     *prometheus.HistogramVec
	overload *prometheus.CounterVec

	writes       prometheus.Histogram // of events
	failedWrites prometheus.Counter
}

// New returns the metrics of requests, events and the process. The methods whose names begin with Add register the others.
func New() *Metrics {
	buckets := prometheus.ExponentialBuckets(0.0001, 2.5, 12) // 0.1 ms to 2.4 s
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "keyward_requests_total",
			Help: "API requests completed, by exception; code is empty for success.",
		}, []string{"service", "operation", "code"}),
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "keyward_request_duration_seconds",
			Help:    "Time from receiving the request headers to sending the response.",
			Buckets: buckets,
		}, []string{"service", "operation"}),
		overload: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "keyward_overload_throttled_total",
			Help: "Requests that were throttled because keyward was overloaded, by reason. Excludes throttling by request quotas.",
		}, []string{"reason"}),
		writes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "keyward_events_write_seconds",
			Help:    "Time to commit a batch of audit events to storage. Requests wait for the commit.",
			Buckets: buckets,
		}),
		failedWrites: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "keyward_events_write_errors_total",
			Help: "Batches of audit events that could not be committed. Their requests failed.",
		}),
	}
	for _, reason := range []operation.Overload{operation.Queued, operation.ClientLeft, operation.Backlog, operation.Refusals} {
		m.overload.WithLabelValues(string(reason)) // begins with 0, so that the first one is an increase
	}
	m.registry.MustRegister(
		m.requests, m.took, m.overload, m.writes, m.failedWrites,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewBuildInfoCollector(),
	)
	return m
}

// Handler returns the handler of /metrics.
func (m *Metrics) Handler() http.Handler {
	return &scrapes{collect: promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})}
}

// ObserveCall implements wire.Config.Observe.
func (m *Metrics) ObserveCall(service, operation, code string, took time.Duration) {
	m.requests.WithLabelValues(service, operation, code).Inc()
	m.took.WithLabelValues(service, operation).Observe(took.Seconds())
}

// ObserveOverload implements wire.Config.Overloaded.
func (m *Metrics) ObserveOverload(reason operation.Overload) {
	m.overload.WithLabelValues(string(reason)).Inc()
}

// ObserveWrite implements events.RecorderOptions.Written.
func (m *Metrics) ObserveWrite(took time.Duration, err error) {
	m.writes.Observe(took.Seconds())
	if err != nil {
		m.failedWrites.Inc()
	}
}

// AddTrail registers the metrics of the trail's files.
func (m *Metrics) AddTrail(t *cloudtrail.Service) {
	m.addGauge("keyward_trail_delivery_age_seconds",
		"Time since the last complete delivery of audit log files, or since startup. Files are due every five minutes.",
		func() float64 { return t.DeliveryAge().Seconds() })
}

// AddDirectory registers the metric of a data directory. The size of the database is 0 for PostgreSQL.
func (m *Metrics) AddDirectory(dir installation.Dir) {
	m.addGauge("keyward_database_bytes", "Size of the SQLite database, its write-ahead log not included.",
		func() float64 { return float64(dir.FileSize(installation.SQLiteFile)) })
}

// AddDisk registers the metrics of the disk with a directory. use is the label of a node's directory, and empty for a data directory.
func (m *Metrics) AddDisk(use string, dir installation.Dir, forecast func() operator.DiskForecast, now func() time.Time) {
	labels := prometheus.Labels{}
	if use != "" {
		labels["directory"] = use
	}
	add := func(name, help string, read func() float64) {
		m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, read))
	}
	add("keyward_disk_bytes", "Size of the file system that contains the data directory or a node's directory.",
		func() float64 { size, _ := dir.Space(); return size })
	add("keyward_disk_free_bytes", "Free space in the file system that contains the data directory or a node's directory.", func() float64 { _, free := dir.Space(); return free })
	add("keyward_disk_remaining_seconds", "Time until the disk is full at the growth rate of the last day or week; "+
		"+Inf if usage is not growing.",
		func() float64 {
			if f := forecast(); !f.Full.IsZero() {
				return f.Full.Sub(now()).Seconds()
			}
			return math.Inf(1)
		})
}

// AddDatabaseSettings registers the metric of unsafe settings of the database's server. It returns the function that sets it.
func (m *Metrics) AddDatabaseSettings() (set func(setting string, unsafe bool)) {
	all := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "keyward_database_setting_unsafe",
		Help: "1 while a database server setting puts data or availability at risk. See the log for the impact and the fix.",
	}, []string{"setting"})
	m.registry.MustRegister(all)
	return func(setting string, unsafe bool) { all.WithLabelValues(setting).Set(oneIf(unsafe)) }
}

// AddDatabaseLogin registers the metric of new connections to the database.
func (m *Metrics) AddDatabaseLogin(refused func() bool) {
	m.addGauge("keyward_database_login_refused", "1 if the last attempt to open a test connection to the database "+
		"failed. See the log for the cause.",
		func() float64 { return oneIf(refused()) })
}

// AddConnections registers the metrics of the endpoint's connections.
func (m *Metrics) AddConnections(s *httpserver.Server, limit int) {
	m.addGauge("keyward_connections", "Open client connections.", func() float64 { open, _ := s.Conns(); return float64(open) })
	m.addGauge("keyward_max_connections", "The limit of keyward_connections. Beyond it, each new connection replaces an idle one.",
		func() float64 { return float64(limit) })
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "keyward_replaced_connections_total",
		Help: "Idle connections that were closed because new ones reached the limit.",
	}, func() float64 { _, replaced := s.Conns(); return float64(replaced) }))
}

// AddCertificate registers the metrics of the operator's certificate for the endpoint.
func (m *Metrics) AddCertificate(files *endpointcert.Files) {
	m.addExpiry(func() *tls.Certificate {
		current, _ := files.Certificate(nil) // never returns an error
		return current
	})
}

// AddACME registers the metrics of the endpoint's certificate by ACME. Both are 0 before the first one arrives.
func (m *Metrics) AddACME(acme *endpointcert.ACME) { m.addExpiry(acme.Current) }

func (m *Metrics) addExpiry(current func() *tls.Certificate) {
	m.addGauge("keyward_endpoint_certificate_lifetime_seconds", "Total validity period of the endpoint certificate.", func() float64 {
		if c := current(); c != nil {
			return c.Leaf.NotAfter.Sub(c.Leaf.NotBefore).Seconds()
		}
		return 0
	})
	m.addGauge("keyward_endpoint_certificate_remaining_seconds", "Time until the endpoint's certificate expires.", func() float64 {
		if c := current(); c != nil {
			return time.Until(c.Leaf.NotAfter).Seconds() // clients use the machine's clock
		}
		return 0
	})
}

// addGauge registers a value that is read on each scrape.
func (m *Metrics) addGauge(name, help string, read func() float64) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
}

// addCollector registers series that collect computes on each scrape. Its context ends after readTimeout.
func (m *Metrics) addCollector(series []*prometheus.Desc, collect func(context.Context, chan<- prometheus.Metric)) {
	m.registry.MustRegister(collector{series, collect})
}

type collector struct {
	series  []*prometheus.Desc
	collect func(context.Context, chan<- prometheus.Metric)
}

// Describe implements prometheus.Collector.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.series {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	c.collect(ctx, to)
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
