//go:build long

package bench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"keyward/internal/keywardtest"
)

// turn is the duration of one measurement. It is short, so that a change of the machine's speed affects all sides of a comparison.
const turn = 300 * time.Millisecond

// A side is one row of a comparison.
type side struct {
	name    string
	load    func() Result // runs for one turn
	pids    []int         // the processes whose CPU time counts
	against []*side       // the references of its ratios

	results []Result
	cpu     time.Duration
	owed    time.Duration // work after the last turn, which counts as part of the turns
}

// compare measures and reports the sides. An iteration is one round, in which each side has one turn, in random order.
func compare(b *testing.B, sides ...*side) {
	b.Helper()
	for _, s := range slices.Repeat(sides, 3) { // fills caches and the first file of journals
		s.load()
	}
	stolen := watchSteal(b)
	for b.Loop() {
		for _, n := range rand.Perm(len(sides)) {
			s := sides[n]
			s.count(b, func() { s.results = append(s.results, s.load()) })
		}
	}
	report(b, stolen(), sides)
}

// watchSteal returns a function that returns the share of the machine's CPU time that a hypervisor has given to other machines since now.
func watchSteal(b *testing.B) func() float64 {
	stealBefore, allBefore := machineTicks(b)
	return func() float64 {
		steal, all := machineTicks(b)
		return (steal - stealBefore) / (all - allBefore)
	}
}

// count adds the CPU time that the side's processes use during work.
func (s *side) count(b *testing.B, work func()) {
	b.Helper()
	began := cpuTime(b, s.pids)
	work()
	s.cpu += cpuTime(b, s.pids) - began
}

// cpuTime returns the CPU time that processes have used. Unlike throughput, it hardly depends on other load on the machine.
func cpuTime(b *testing.B, pids []int) (all time.Duration) {
	b.Helper()
	for _, pid := range pids {
		all += keywardtest.CPUTime(b, pid)
	}
	return all
}

// machineTicks returns the steal time and the total time of all CPUs; see proc_stat(5).
func machineTicks(b *testing.B) (steal, all float64) {
	b.Helper()
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		b.Fatal(err)
	}
	for _, field := range strings.Fields(string(stat))[1:9] { // steal time is the last of them
		if _, err := fmt.Sscan(field, &steal); err != nil {
			b.Fatal(err)
		}
		all += steal
	}
	return steal, all
}

// report prints a table of the sides. Latencies are the medians of the turns' quantiles.
func report(b *testing.B, stolen float64, sides []*side) {
	b.Helper()
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "\tcalls/s\tp50 ms\tp99 ms\tCPU µs/call\tratios")
	for _, s := range sides {
		var ratios []string
		for _, reference := range s.against {
			ratios = append(ratios, fmt.Sprintf("%.2f ±%.2f of %s", s.rate()/reference.rate(), s.standardError(reference), reference.name))
		}
		calls, _ := s.total()
		_, _ = fmt.Fprintf(table, "%s\t%.0f\t%.2f\t%.2f\t%.0f\t%s\n", s.name, s.rate(),
			s.medianMillis(func(r Result) time.Duration { return r.P50 }), s.medianMillis(func(r Result) time.Duration { return r.P99 }),
			float64(s.cpu.Microseconds())/calls, strings.Join(ratios, ", "))
	}
	_ = table.Flush() // a strings.Builder returns no errors
	b.Logf("%d rounds, steal time %.1f %%\n%s", len(sides[0].results), 100*stolen, text.String())
	b.ReportMetric(0, "ns/op") // the duration of an iteration is fixed
}

func (s *side) total() (calls float64, elapsed time.Duration) {
	for _, r := range s.results {
		calls += float64(r.Calls)
		elapsed += r.Elapsed
	}
	return calls, elapsed
}

// rate returns the calls per second of all turns.
func (s *side) rate() float64 {
	calls, elapsed := s.total()
	return calls / (elapsed + s.owed).Seconds()
}

// standardError estimates the error of the ratio of two rates from the differences between rounds.
func (s *side) standardError(reference *side) float64 {
	var sum, squares float64
	for n, r := range s.results {
		ratio := math.Log(r.PerSecond() / reference.results[n].PerSecond())
		sum += ratio
		squares += ratio * ratio
	}
	rounds := float64(len(s.results))
	return s.rate() / reference.rate() * math.Sqrt((squares-sum*sum/rounds)/(rounds-1)/rounds)
}

// medianMillis returns the median of a duration of the turns, in milliseconds.
func (s *side) medianMillis(of func(Result) time.Duration) float64 {
	sorted := slices.SortedFunc(slices.Values(s.results), func(x, y Result) int { return int(of(x) - of(y)) })
	return of(sorted[len(sorted)/2]).Seconds() * 1000
}

// measure replays requests for one turn.
func measure(b *testing.B, address string, requests [][]byte, connections int) Result {
	b.Helper()
	result, err := Measure(b.Context(), address, requests, connections, turn)
	if err != nil {
		b.Fatal(err)
	}
	return result
}
