//go:build long

package cloudtrail_test

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestStreamWhileSegmentsAreMerged has readers that fall behind by different amounts, and a clock that goes back and forth.
func TestStreamWhileSegmentsAreMerged(t *testing.T) {
	w := newWorld(t)
	random := rand.New(rand.NewPCG(1, 2))
	readers := []*reader{w.follow(nil), w.follow(nil), w.follow(nil)}
	for range 30 {
		regions := make([]string, []int{1, 3, 3, 300}[random.IntN(4)])
		for i := range regions {
			regions[i] = []string{"us-east-1", "us-east-1", "eu-west-1", "eu-west-2"}[random.IntN(4)]
		}
		w.packEach(regions...)
		w.now = w.now.Add(time.Duration(random.IntN(40)-20) * time.Minute)
		w.mergeUpTo(random.IntN(8))
		for n, r := range readers {
			if random.IntN(1+2*n) == 0 {
				r.take(w.Continue(t.Context(), r.position))
			}
		}
	}
	w.mergeUpTo(1000)
	for _, r := range append(readers, w.follow(&time.Time{})) {
		r.expect(w.kept)
		r.expect(nil)
	}
}
