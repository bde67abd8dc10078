//go:build long

package bench

import (
	"fmt"
	"os"
	"testing"

	"keyward/internal/keywardtest"
)

// baselineVariable names the program of another version, for BenchmarkVersions.
const baselineVariable = "KEYWARD_BASELINE"

// BenchmarkVersions compares Encrypt of this version with that of another one, in the same run. An iteration is one slice of
// each; "gain" is the median of their ratios.
func BenchmarkVersions(b *testing.B) {
	baseline := os.Getenv(baselineVariable)
	if baseline == "" {
		b.Skipf("%s does not name the keyward program of another version", baselineVariable)
	}
	for store, inStore := range map[string]bool{"default-store": false, "two-HSM-store": true} {
		b.Run(store, func(b *testing.B) {
			before := startTarget(b, keywardtest.Options{Binary: baseline}, inStore)
			now := startTarget(b, keywardtest.Options{}, inStore)
			for _, connections := range []int{1, 16, 64} {
				b.Run(fmt.Sprintf("%d-connections", connections), func(b *testing.B) {
					before.measure(b, connections) // both once, to warm up
					now.measure(b, connections)
					var gains []float64
					for b.Loop() {
						was := before.measure(b, connections)
						gains = append(gains, now.measure(b, connections).PerSecond/was.PerSecond)
					}
					b.ReportMetric(0, "ns/op") // the duration of an iteration is fixed
					b.ReportMetric(median(gains), "gain")
				})
			}
		})
	}
}
