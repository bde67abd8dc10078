package backup

import (
	"context"
	"slices"
	"time"
)

// undoPeriods spread the older continuous backups over time. For each period, retention keeps the
// state at its last two multiples. Each period divides the next, so a file that a longer one will
// need has been kept by a shorter one until then.
var undoPeriods = []time.Duration{15 * time.Minute, time.Hour, 4 * time.Hour}

// undoPoints returns the continuous backups that are kept so that an accident can be undone. paths
// begins with the newest file.
func (p *pruning) undoPoints(ctx context.Context, paths []string) map[string]bool {
	var sound []string
	var made []time.Time
	for _, path := range paths {
		if file, err := p.read(ctx, path); err == nil && file.sound() {
			sound = append(sound, path)
			made = append(made, file.record.made)
		}
	}

	kept := make(map[string]bool)
	for _, n := range spreadOverTime(made, time.Now()) {
		kept[sound[n]] = true
	}
	return kept
}

// spreadOverTime selects among the times of backups, which are sorted newest first. It keeps the
// backup that was the newest at a given time, however old that is. So the state before an accident
// survives a burst of changes, also after a quiet week.
func spreadOverTime(made []time.Time, now time.Time) (selected []int) {
	if len(made) == 0 {
		return nil
	}

	for _, period := range undoPeriods {
		last := now.Truncate(period)

		for _, mark := range []time.Time{last, last.Add(-period)} {
			n := slices.IndexFunc(made, func(t time.Time) bool { return !t.After(mark) })
			if n < 0 {
				n = len(made) - 1 // the job began after the mark
			}
			selected = append(selected, n)
		}
	}
	return selected
}
