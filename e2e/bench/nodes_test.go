//go:build long

package bench

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// BenchmarkNodes compares Encrypt on one node of `keyward serve` with `keyward up`, and two nodes with one. All make events durable, on the
// same disk. An iteration is one slice of each.
func BenchmarkNodes(b *testing.B) {
	alone := []*target{startTarget(b, keywardtest.Options{}, false)}
	var nodes []*target
	for _, node := range keywardtest.Nodes(b, postgrestest.Start(b, "fsync=on").Database(b, ""), 2, keywardtest.Options{}) {
		nodes = append(nodes, newTarget(b, node, false))
	}
	for _, connections := range []int{16, 64, 256} {
		b.Run(fmt.Sprintf("%d-connections", connections), func(b *testing.B) {
			runs := []*run{{name: "up", targets: alone}, {name: "one-node", targets: nodes[:1]}, {name: "two-nodes", targets: nodes}}
			compareRuns(b, connections, runs...)
			b.ReportMetric(mean(runs[1].results)/mean(runs[0].results), "one-node/up")
			b.ReportMetric(mean(runs[2].results)/mean(runs[1].results), "two-nodes/one")
		})
	}
}

// BenchmarkMachines compares Encrypt in a key store through one of three nodes with HSMs with that of `keyward up`.
func BenchmarkMachines(b *testing.B) {
	alone := startTarget(b, keywardtest.Options{}, true)
	nodes := keywardtest.Nodes(b, postgrestest.Start(b, "fsync=on").Database(b, ""), 3, keywardtest.Options{Machines: b.TempDir()})
	nodes[0].CreateKeyStore(b.TempDir())
	node := newTarget(b, nodes[0], true)
	node.pids = slices.Concat(node.pids, processes(nodes[1]), processes(nodes[2]))
	for _, connections := range []int{16, 64} {
		b.Run(fmt.Sprintf("%d-connections", connections), func(b *testing.B) {
			up, one := &run{name: "up", targets: []*target{alone}}, &run{name: "node", targets: []*target{node}}
			compareRuns(b, connections, up, one)
			b.ReportMetric(mean(one.results)/mean(up.results), "node/up")
		})
	}
}

// compareRuns measures the runs in turn, and reports each.
func compareRuns(b *testing.B, connections int, runs ...*run) {
	b.Helper()
	for _, r := range runs {
		r.measure(b, connections) // once, to warm up
		r.results, r.cpu = nil, 0
	}
	for b.Loop() {
		for _, r := range runs {
			r.measure(b, connections)
		}
	}
	b.ReportMetric(0, "ns/op") // the duration of an iteration is fixed
	for _, r := range runs {
		r.report(b)
	}
}

// run has the measurements of servers that share the connections.
type run struct {
	name    string
	targets []*target
	results []Result // the sum of the rates, and the latencies of the slower server
	cpu     time.Duration
}

func (r *run) measure(b *testing.B, connections int) {
	b.Helper()
	results := make([]Result, len(r.targets))
	var all sync.WaitGroup
	for n, t := range r.targets {
		began := t.cpuTime(b)
		defer func() { r.cpu += t.cpuTime(b) - began }()
		all.Go(func() { results[n] = t.measure(b, connections/len(r.targets)) })
	}
	all.Wait()
	var sum Result
	for _, one := range results {
		sum = Result{sum.PerSecond + one.PerSecond, max(sum.P50, one.P50), max(sum.P99, one.P99)}
	}
	r.results = append(r.results, sum)
}

func (r *run) report(b *testing.B) {
	b.Helper()
	b.ReportMetric(mean(r.results), r.name+"-req/s")
	b.ReportMetric(medianMillis(r.results, func(r Result) time.Duration { return r.P50 }), r.name+"-ms-p50")
	b.ReportMetric(medianMillis(r.results, func(r Result) time.Duration { return r.P99 }), r.name+"-ms-p99")
	b.ReportMetric(float64(r.cpu.Microseconds())/(mean(r.results)*slice.Seconds()*float64(len(r.results))), r.name+"-cpu-µs/req")
}
