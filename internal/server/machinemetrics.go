package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/services/cloudhsm/hosts"
)

// machineMetrics describes the machines that run HSMs, as this node sees them.
type machineMetrics struct{ fleet *hosts.Fleet }

// A new machine may have the name of the one that it replaces, so the ID is a label, too.
var (
	machineReady = describe("keyward_machine_ready", "1 if a machine that runs HSMs reaches the database, 0 if it is away.", "machine", "id", "zone")
	machineHsms  = describe("keyward_machine_hsms", "HSMs that belong on a machine.", "machine", "id", "zone")
)

// Describe implements prometheus.Collector.
func (machineMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- machineReady
	to <- machineHsms
}

// Collect implements prometheus.Collector.
func (m machineMetrics) Collect(to chan<- prometheus.Metric) {
	for _, s := range m.fleet.Machines() {
		ready := 0.0
		if s.Ready {
			ready = 1
		}
		to <- gauge(machineReady, ready, s.Name, s.ID, s.Zone)
		to <- gauge(machineHsms, float64(len(s.Hsms)), s.Name, s.ID, s.Zone)
	}
}
