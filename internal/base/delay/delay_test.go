package delay

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		timeout, slept time.Duration
		completed      bool
	}{
		{"the delay ends first", time.Hour, time.Minute, true},
		{"the context ends first", time.Second, time.Second, false},
		{"the context has ended", 0, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			began := time.Now()
			if completed := Sleep(ctx, time.Minute); completed != c.completed || time.Since(began) != c.slept {
				t.Errorf("%s: Sleep = %v after %v, want %v after %v", c.name, completed, time.Since(began), c.completed, c.slept)
			}
		})
	}
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{First: time.Second, Max: 5 * time.Second}
		var seconds []float64
		for range 5 {
			began := time.Now()
			b.Sleep(t.Context())
			seconds = append(seconds, time.Since(began).Seconds())
		}
		if want := []float64{1, 2, 4, 5, 5}; !slices.Equal(seconds, want) {
			t.Errorf("slept for %v seconds, want %v", seconds, want)
		}
		b.Reset()
		if d := b.Next(); d != b.First {
			t.Errorf("the delay after Reset is %v, want %v", d, b.First)
		}
	})
}

func TestJitter(t *testing.T) {
	t.Parallel()
	b := Backoff{First: time.Second, Max: time.Second, JitterPercent: 25}
	var all []time.Duration
	for range 1000 {
		all = append(all, b.Next())
	}
	if least, most := slices.Min(all).Milliseconds(), slices.Max(all).Milliseconds(); least < 750 || least > 800 || most < 1200 || most > 1250 {
		t.Errorf("the delays range from %d to %d ms, want 750 to 1250", least, most)
	}
}
