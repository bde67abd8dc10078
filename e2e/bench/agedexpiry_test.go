//go:build long

package bench

import (
	"fmt"
	"math"
	"testing"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudtrail"
)

const (
	day = 24 * time.Hour

	// dayStride separates the old days. The day after each has a single event, because release
	// 0.8.0 deletes a day's usage counts only when a later event expires.
	dayStride = 2 * day
)

func (a *aged) now() time.Time { return time.Now().Add(a.offset) }

func (a *aged) advanceTo(b *testing.B, to time.Time) {
	by := to.Sub(a.now()).Truncate(time.Second) + time.Second
	a.Shell(b.TempDir(), fmt.Sprintf("%q clock advance %v", a.Binary, by), "")
	a.offset += by
}

// storeOldDays fills the audit log, and advances the clock until the first day is about to expire.
func (a *aged) storeOldDays(b *testing.B) {
	next := a.now().Truncate(day).Add(day)

	for stored := 0; stored < *agedEvents; stored += *fullCalls {
		a.oldDays = append(a.oldDays, next)

		for n, w := range []workload{{keys: agedKeys, calls: *fullCalls}, {keys: 1, calls: 1}} {
			a.advanceTo(b, next.Add(time.Duration(n)*day))
			a.run(b, w, a.sign(b, w), func(int) {})
			a.settle(b)
		}
		next = next.Add(dayStride)
	}

	if len(a.oldDays) > 0 {
		a.advanceTo(b, a.oldDays[0].Add(cloudtrail.Retention-day/2))
		a.settle(b)
	}
}

// expireDay lets the oldest day expire all at once.
func (a *aged) expireDay(b *testing.B) {
	if len(a.oldDays) == 0 {
		b.Skip("no old day is left; increase -aged-events")
	}

	a.advanceTo(b, a.oldDays[0].Add(cloudtrail.Retention+dayStride-day/2))
	a.oldDays = a.oldDays[1:]
}

// expiredUntil returns the end of the last day that has expired completely.
func (a *aged) expiredUntil() time.Time { return a.now().Add(-cloudtrail.Retention).Truncate(day) }

// awaitPruning reads only indexes, and seldom, because PostgreSQL's CPU time is being measured. The
// greatest term is deleted last.
func (a *aged) awaitPruning(b *testing.B) {
	awaited := []string{
		fmt.Sprint(`trail_segment WHERE last_ms < `, a.now().Add(-cloudtrail.Retention).UnixMilli()),
		fmt.Sprint(`trail_term WHERE term = `, math.MaxInt64, ` AND last_ms < `, a.expiredUntil().UnixMilli()),
	}
	if a.runsBaseline(b) {
		awaited = awaited[:1]
	}

	for _, rows := range awaited {
		for deadline := time.Now().Add(10 * time.Minute); a.count(b, rows) > 0; {
			if !delay.Sleep(b.Context(), time.Second) || time.Now().After(deadline) {
				b.Fatalf("rows remain in %s", rows)
			}
		}
	}
}

// runsBaseline reports whether the server may be 0.8.0, which ignores the rows that this version has
// left for its daily sweep.
func (a *aged) runsBaseline(b *testing.B) bool { return a.Binary != keywardtest.Binary(b) }

// requirePruned fails if a measurement has missed some of the work.
func (a *aged) requirePruned(b *testing.B) {
	if a.runsBaseline(b) {
		return
	}

	for _, rows := range []string{
		fmt.Sprint(`trail_term WHERE last_ms < `, a.expiredUntil().UnixMilli()),
		fmt.Sprint(`kms_key_use WHERE day < `, cloudtrail.DayOf(a.expiredUntil())),
	} {
		if n := a.count(b, rows); n > 0 {
			b.Errorf("%d rows remain in %s", n, rows)
		}
	}
}

func (a *aged) count(b *testing.B, rows string) (n int) {
	must.Do(b, a.db.QueryRow(`SELECT count(*) FROM `+rows).Scan(&n))
	return n
}

// measurePruning lets a day expire without load. That is more precise than the difference between
// two loads.
func (a *aged) measurePruning(b *testing.B) {
	a.settle(b)
	cpu := a.cpu(b)
	written := a.written(b)

	a.expireDay(b)
	a.awaitPruning(b)
	a.settle(b)

	events := float64(*fullCalls)
	b.ReportMetric(float64((a.cpu(b)-cpu).Microseconds())/events, "cpu-µs/event")
	b.ReportMetric(float64(a.written(b)-written)/1000/events, "KB/event")
	a.requirePruned(b)
}
