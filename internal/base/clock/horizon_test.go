package clock_test

import (
	"testing"
	"time"

	"keyward/internal/base/clock"
)

func TestHorizon(t *testing.T) {
	const hour, day = time.Hour, 24 * time.Hour
	type step struct{ jump, ran, behind time.Duration } // the clock jumps, the installation runs, and then the horizon is behind
	for name, steps := range map[string][]step{
		"running":                     {{0, 30 * day, 0}},
		"a short break":               {{hour, 0, 0}},
		"a gap lasts a running day":   {{8 * day, 0, 8 * day}, {0, day - time.Second, 8 * day}, {0, time.Second, 0}},
		"earlier days do not count":   {{8 * day, 2 * day, 8 * day}, {0, hour, 8 * day}},
		"the clock is corrected":      {{8 * day, 0, 8 * day}, {-8 * day, hour, 0}},
		"a second gap waits anew":     {{2 * hour, 0, 2 * hour}, {0, 23 * hour, 2 * hour}, {8 * day, hour, 8 * day}, {0, 23 * hour, 8 * day}, {0, hour, 0}},
		"a smaller gap is not reused": {{8 * day, 0, 8 * day}, {-7 * day, hour, day}, {7 * day, 23 * hour, 7 * day}},
		"back, and ahead again":       {{-8 * day, 0, 0}, {8 * day, 0, 8 * day}},
		"a start in 1970":             {{-20000 * day, 0, 0}, {20000 * day, 0, 20000 * day}, {0, day, 0}},
	} {
		now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		h := clock.Horizon{At: now}
		for n, s := range steps {
			now = now.Add(s.jump + s.ran)
			if h = h.Follow(now, s.ran); now.Sub(h.At) != s.behind || h.Waits() != (s.behind > 0) {
				t.Errorf("%s, step %d: %+v is %v behind instead of %v", name, n, h, now.Sub(h.At), s.behind)
			}
		}
	}
}

func TestRemaining(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	first := clock.Horizon{At: start}.Follow(start.Add(2*time.Hour), 0)
	for second, want := range map[time.Duration]time.Duration{0: 23 * time.Hour, 5 * time.Hour: 47 * time.Hour} {
		now := start.Add(3*time.Hour + second)
		if got := first.Follow(now, time.Hour).Remaining(now); got != want {
			t.Errorf("after a second gap of %v, %v remain instead of %v", second, got, want)
		}
	}
}

func TestBehind(t *testing.T) {
	const hour, day = time.Hour, 24 * time.Hour
	type step struct{ jump, ran, behind time.Duration }
	for name, steps := range map[string][]step{
		"a small step":       {{-hour, 0, 0}},
		"until corrected":    {{-3 * day, 0, 3 * day}, {0, 10 * day, 3 * day}, {-day, 0, 4 * day}, {2 * day, hour, 2 * day}, {2 * day, 0, 0}},
		"ahead, and correct": {{8 * day, 0, 0}, {-8 * day, hour, 0}},
	} {
		now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		h := clock.Horizon{At: now}
		for n, s := range steps {
			now = now.Add(s.jump + s.ran)
			if h = h.Follow(now, s.ran); h.Behind(now) != s.behind {
				t.Errorf("%s, step %d: the clock is %v behind instead of %v", name, n, h.Behind(now), s.behind)
			}
		}
	}
}
