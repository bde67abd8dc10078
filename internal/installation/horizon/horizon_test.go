package horizon

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/base/clock"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestGapEndsAfterARunningDay runs processes one after the other on a database, with the clock of synctest.
func TestGapEndsAfterARunningDay(t *testing.T) {
	dir := t.TempDir()
	sqlitetest.Create(t, dir)
	synctest.Test(t, func(t *testing.T) {
		const gap = 8 * 24 * time.Hour
		// run returns how far the horizon is behind in the end, and whether background work was woken.
		run := func(span time.Duration) (behind time.Duration, woken bool) {
			db, err := sqlite.Open(t.Context(), filepath.Join(dir, installation.SQLiteFile), sqlite.Options{})
			if err != nil {
				t.Fatal(err)
			}
			h := &Keeper{data: &installation.Installation{DB: db.DB}, clock: clock.New(0), log: slog.New(slog.DiscardHandler)}
			var moved atomic.Bool
			h.clock.OnMove(func() { moved.Store(true) })
			h.Time(t.Context()) // as background work does at the start
			ctx, cancel := context.WithTimeout(t.Context(), span)
			defer cancel()
			h.Keep(ctx)
			behind = time.Since(h.Time(t.Context()))
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			return behind, moved.Load()
		}
		run(time.Minute)
		time.Sleep(gap)
		for _, span := range []time.Duration{23*time.Hour + 50*time.Minute, 9 * time.Minute} {
			if behind, woken := run(span); behind.Round(time.Hour) != gap || woken {
				t.Fatalf("after a run of %v, the horizon is %v behind; work was woken: %v", span, behind, woken)
			}
		}
		// Each write of the horizon leaves one Interval uncounted: 12 minutes in a day.
		if behind, woken := run(15 * time.Minute); behind != 0 || !woken {
			t.Errorf("after 24 running hours, the horizon is %v behind; work was woken: %v", behind, woken)
		}
	})
}
