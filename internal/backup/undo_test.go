package backup

import (
	"slices"
	"testing"
	"time"
)

// TestAccidentStaysUndoable prunes after each of a backup a minute, which follow a quiet week.
func TestAccidentStaysUndoable(t *testing.T) {
	const maxFiles = keptContinuous + 6

	for offset := range 24 {
		start := time.Date(2027, 1, 8, 0, 11*offset, 0, 0, time.UTC)
		kept := []time.Time{start.AddDate(0, 0, -7)}

		for now := start; now.Sub(start) < 12*time.Hour; now = now.Add(time.Minute) {
			kept = slices.Insert(kept, 0, now)
			selected := spreadOverTime(kept, now, func(int) bool { return true })

			var left []time.Time
			for n, made := range kept {
				if n < keptContinuous || slices.Contains(selected, n) {
					left = append(left, made)
				}
			}
			kept = left

			if len(kept) > maxFiles {
				t.Fatalf("at %v, %d files are kept", now, len(kept))
			}
			for ago, maxLoss := range map[time.Duration]time.Duration{
				10 * time.Minute: 15 * time.Minute,
				time.Hour:        time.Hour,
				4 * time.Hour:    4 * time.Hour,
			} {
				accident := now.Add(-ago)
				n := slices.IndexFunc(kept, func(made time.Time) bool { return !made.After(accident) })
				if n < 0 || accident.Sub(kept[n]) > maxLoss && accident.Sub(start) > maxLoss {
					t.Fatalf("at %v, the files %v cannot undo an accident at %v", now, kept, accident)
				}
			}
		}
	}
}
