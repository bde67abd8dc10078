//go:build long

package bench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// In a round, each server has turnsPerRound turns, in random order. Then each packs the rest of its events, and delivers them. Turns are
// short, so that a change of the machine's speed affects all servers.
const (
	turnsPerRound = 8
	callsPerTurn  = 2000
)

// The parts of the CPU time of a call. keyward packs in the background every two seconds, so a little of that counts as answering.
const (
	answering = iota
	packing   // all of keyward's time outside its turns and deliveries
	delivery  // includes deferred indexing
	database  // PostgreSQL's processes
	parts
)

// roundCost is the CPU time of a round.
type roundCost [parts]time.Duration

// meter measures the costs of a site.
type meter struct {
	*site
	load   Load
	rounds []roundCost

	current         roundCost
	own, ofDatabase time.Duration // the CPU times when current began
}

// compareCosts reports the CPU time of a call at the sites and at a bare server. An iteration is one round.
func (r *realistic) compareCosts(b *testing.B, sites []*site, like *site) {
	var meters []*meter
	for _, s := range append(slices.Clip(sites), r.startBare(b, like)) {
		meters = append(meters, &meter{site: s})
	}
	runRound(b, meters) // fills caches and journals, and makes the key for digests
	stolen := watchSteal(b)
	for b.Loop() {
		runRound(b, meters)
		for _, m := range meters {
			m.rounds = append(m.rounds, m.current)
		}
	}
	b.Logf("CPU µs/call ± two standard errors; %d rounds, steal time %.1f %%\n%s", b.N, 100*stolen(), costTable(meters))
	b.ReportMetric(0, "ns/op") // the work of an iteration is fixed
}

func runRound(b *testing.B, meters []*meter) {
	for _, m := range meters {
		if m.load == nil || time.Since(m.signed) > resignAge {
			m.load = m.dial(b, *connections)
			b.Cleanup(m.load.Close)
			m.endRound(b) // the events of signing the requests belong to no round
		}
	}
	for _, m := range meters {
		m.current, m.own, m.ofDatabase = roundCost{}, cpuTime(b, m.pids), databaseTime(b, m.postgres)
	}
	for range turnsPerRound {
		for _, n := range rand.Perm(len(meters)) {
			m := meters[n]
			m.count(b, answering, func() { must.Get(m.load.RunCalls(callsPerTurn)) })
		}
	}
	for _, n := range rand.Perm(len(meters)) {
		meters[n].endRound(b)
	}
}

// count adds the CPU time that the site uses during work to a part.
func (m *meter) count(b *testing.B, part int, work func()) {
	began := cpuTime(b, m.pids)
	work()
	m.current[part] += cpuTime(b, m.pids) - began
}

func (m *meter) endRound(b *testing.B) {
	m.pack(b)
	m.count(b, delivery, func() {
		if err := m.deliver(b); err != nil {
			b.Fatal(err)
		}
	})
	m.current[packing] = cpuTime(b, m.pids) - m.own - m.current[answering] - m.current[delivery]
	m.current[database] = databaseTime(b, m.postgres) - m.ofDatabase
}

// perCall returns the sum of some parts for each round, in microseconds.
func (m *meter) perCall(some ...int) (all []float64) {
	for _, c := range m.rounds {
		var sum time.Duration
		for _, part := range some {
			sum += c[part]
		}
		all = append(all, float64(sum.Microseconds())/(turnsPerRound*callsPerTurn))
	}
	return all
}

func (m *meter) whole() []float64 { return m.perCall(answering, packing, delivery, database) }

// costTable describes the costs. The first meter is that of this version, and the last one that of the bare server.
func costTable(meters []*meter) string {
	var text strings.Builder
	table, bare := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0), meters[len(meters)-1]
	_, _ = fmt.Fprintln(table, "\tanswering\tpacking\tdelivery\tPostgreSQL\twhole\tbare/whole\tthis version/whole")
	for _, m := range meters {
		cells := []string{m.name}
		for part := range parts {
			cells = append(cells, withError(0, m.perCall(part)))
		}
		cells = append(cells, withError(0, m.whole()), withError(3, ratios(bare, m)), withError(3, ratios(meters[0], m)))
		_, _ = fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	_ = table.Flush() // a strings.Builder returns no errors
	return text.String()
}

// ratios divides the whole costs of each round.
func ratios(dividend, divisor *meter) []float64 {
	all := dividend.whole()
	for n, whole := range divisor.whole() {
		all[n] /= whole
	}
	return all
}

// withError formats the mean of values, and twice its standard error.
func withError(decimals int, values []float64) string {
	var mean, squares float64
	n := float64(len(values))
	for _, v := range values {
		mean += v / n
	}
	for _, v := range values {
		squares += (v - mean) * (v - mean)
	}
	return fmt.Sprintf("%.*f ±%.*f", decimals, mean, decimals, 2*math.Sqrt(squares/(n-1)/n))
}

// databaseTime returns the CPU time of a server's processes, including those that have exited; see proc_pid_stat(5). server may be nil.
func databaseTime(b *testing.B, server *postgrestest.Server) (all time.Duration) {
	if server == nil {
		return 0
	}
	for _, pid := range slices.Backward(server.Processes(b)) {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		if err != nil {
			continue // it has exited, and its parent has its time
		}
		for _, ticks := range strings.Fields(string(stat))[13:17] {
			all += time.Duration(must.Get(strconv.Atoi(ticks))) * 10 * time.Millisecond
		}
	}
	return all
}
