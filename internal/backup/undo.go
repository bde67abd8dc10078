package backup

import "time"

// undoPeriods spread the older continuous backups over time. For each period, retention keeps the
// state at its last two multiples. Each period divides the next, so a file that a longer one will
// need has been kept by a shorter one until then.
var undoPeriods = []time.Duration{15 * time.Minute, time.Hour, 4 * time.Hour}

// spreadOverTime selects among the times of backups, which are sorted newest first. It keeps the
// usable backup that was the newest at a given time, however old that is. So the state before an
// accident survives a burst of changes, also after a quiet week.
func spreadOverTime(made []time.Time, now time.Time, usable func(n int) bool) (selected []int) {
	for _, period := range undoPeriods {
		last := now.Truncate(period)

		for _, mark := range []time.Time{last, last.Add(-period)} {
			if n := newestAt(made, mark, usable); n >= 0 {
				selected = append(selected, n)
			}
		}
	}
	return selected
}

// newestAt returns the usable backup that was the newest at a time, or the oldest one if the job
// began later. Without any, it returns -1.
func newestAt(made []time.Time, mark time.Time, usable func(n int) bool) int {
	for n, at := range made {
		if !at.After(mark) && usable(n) {
			return n
		}
	}

	n := len(made) - 1
	for n >= 0 && !usable(n) {
		n--
	}
	return n
}
