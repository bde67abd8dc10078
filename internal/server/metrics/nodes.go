package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/nodes/follow"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/kms/keys"
)

// AddNode registers the metrics of a node of `keyward serve`: its caches, and the machines that run HSMs, as it sees them.
func (m *Metrics) AddNode(f *follow.Follower, fleet *hosts.Fleet) {
	m.addGauge("keyward_cache_age_seconds", "Time since the node last confirmed that its caches are up to date. "+
		"At 0.9 seconds or more, the node is in degraded mode or fails requests.",
		func() float64 { return f.Age().Seconds() })
	m.addGauge("keyward_outage_grace_left_seconds", "How long the node would still serve cryptographic calls without the database; 0 without --outage-grace.",
		func() float64 { return f.GraceLeft().Seconds() })
	m.addGauge("keyward_nodes", "Nodes that use the database.", func() float64 { return float64(f.Nodes()) })
	m.addCollector([]*prometheus.Desc{machineReady, machineHsms}, func(_ context.Context, to chan<- prometheus.Metric) {
		for _, s := range fleet.Machines() {
			to <- gauge(machineReady, oneIf(s.Ready), s.Name, s.ID, s.Zone)
			to <- gauge(machineHsms, float64(len(s.Hsms)), s.Name, s.ID, s.Zone)
		}
	})
}

// AddJournal registers the metric of a node's outage directory.
func (m *Metrics) AddJournal(size func() int64) {
	m.addGauge("keyward_outage_journal_bytes", "Size of the audit events in the node's outage directory that have not "+
		"yet been written to the database.",
		func() float64 { return float64(size()) })
}

// AddPreloader registers the metrics of the keys that a node keeps for an outage of the database.
func (m *Metrics) AddPreloader(p *keys.Preloader) {
	m.addGauge("keyward_outage_keys_backlog", "Changed keys and grants that the node has not reloaded yet.",
		func() float64 { return float64(p.Backlog()) })
	m.addGauge("keyward_outage_keys_left_out", "1 if the node cannot cache all keys, "+
		"aliases and grants for use during a database outage.",
		func() float64 { return oneIf(p.TooSmall()) })
}

// AddClockDifference registers the metric of a node's clock.
func (m *Metrics) AddClockDifference(ahead func() time.Duration) {
	m.addGauge("keyward_clock_difference_seconds", "How far the node's clock is ahead of the database's; 0 if they are within a minute.",
		func() float64 { return ahead().Seconds() })
}

// AddLease returns run with a metric that shows whether this node does the work of the lease.
func (m *Metrics) AddLease(name string, run func(context.Context)) func(context.Context) {
	running := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "keyward_lease_held",
		Help:        "1 if this node holds the lease for a background task. Each task runs on one node at a time.",
		ConstLabels: prometheus.Labels{"lease": name},
	})
	m.registry.MustRegister(running)
	return func(ctx context.Context) {
		running.Set(1)
		defer running.Set(0)
		run(ctx)
	}
}

// A new machine may have the name of the one that it replaces, so the ID is a label, too.
var (
	machineReady = describe("keyward_machine_ready", "1 if an HSM host is connected to the database, 0 if it is unavailable.", "machine", "id", "zone")
	machineHsms  = describe("keyward_machine_hsms", "HSMs assigned to a host.", "machine", "id", "zone")
)
