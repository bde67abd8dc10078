package cloudtrail

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// sampledSegments is about the number of segments that LargestCallers reads.
const sampledSegments = 100

// LargestCallers returns a sentence about the three users or roles with the most bytes of events, or "" if it cannot read any. It estimates
// their shares in the 24 hours before the newest packed event, and writes nothing.
func LargestCallers(ctx context.Context, store Store) string {
	sizes, total := map[string]float64{}, 0.0
	var reader recordReader
	_ = store.View(ctx, func(v View) error { // the samples before an error are good enough
		last, _ := v.Last()
		newest, err := v.Segment(last)
		if err != nil {
			return err
		}
		first, err := v.First(newest.Last.Add(-24 * time.Hour))
		for seq := first; err == nil && seq <= last; seq += (last-first)/sampledSegments + 1 {
			s, err := v.Segment(seq)
			if err != nil { // it was merged into another
				continue
			}
			all, _ := s.entries() // none if it is damaged
			for _, e := range all {
				f, _ := reader.read(e.record) // packing has read it
				sizes[f.principal] += float64(len(e.record))
				total += float64(len(e.record))
			}
		}
		return err
	})
	var shares []string
	for _, caller := range slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) }) {
		shares = append(shares, fmt.Sprintf("%s (%.0f%%)", caller, 100*sizes[caller]/total))
	}
	if len(shares) == 0 {
		return ""
	}
	return "Callers with the largest volume of recent events: " + strings.Join(shares[:min(3, len(shares))], ", ") + "."
}
