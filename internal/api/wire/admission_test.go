package wire

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// burst records what happens to calls that all arrive at once.
type burst struct {
	sync.WaitGroup

	mu                       sync.Mutex
	running, peak, throttled int
	longestWait              time.Duration
}

// start makes calls as a role. Each takes the given time once admitted.
func (b *burst) start(a *admission, role string, calls int, duration time.Duration) {
	for range calls {
		b.Go(func() {
			s, waited, err := a.acquire(flowKey{owner: owner{id: role}})
			defer a.release(s)

			b.mu.Lock()
			defer b.mu.Unlock()
			b.longestWait = max(b.longestWait, waited)
			if err != nil {
				b.throttled++
				return
			}

			b.running++
			b.peak = max(b.peak, b.running)
			b.mu.Unlock()
			time.Sleep(duration)
			b.mu.Lock()
			b.running--
		})
	}
	synctest.Wait()
}

func TestAdmissionThrottlesOnlySustainedOverload(t *testing.T) {
	for _, c := range []struct {
		name                   string
		duration               time.Duration
		calls, throttled, peak int // in units of minSlots
	}{
		{name: "short burst", duration: 100 * time.Millisecond, calls: 10, peak: 1},
		// 31 units start within three seconds. Half of the rest are throttled.
		{name: "overload", duration: 100 * time.Millisecond, calls: 39, throttled: 4, peak: 1},
		{name: "severe overload", duration: 100 * time.Millisecond, calls: 60, throttled: 19, peak: 1},
		{name: "stalled dependency", duration: time.Minute, calls: 10, peak: 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newAdmission(1)
			var b burst
			b.start(a, "batch", c.calls*minSlots, c.duration)
			b.Wait()

			if b.throttled != c.throttled*minSlots || b.peak != c.peak*minSlots {
				t.Errorf("%s: %d calls were throttled, and %d ran at once", c.name, b.throttled, b.peak)
			}
			if c.throttled == 0 && b.longestWait > 2*slotLease {
				t.Errorf("%s: a call waited for %v", c.name, b.longestWait)
			}
			if a.running != 0 || len(a.flows) != 0 {
				t.Errorf("%s: %d slots and %d flows leaked", c.name, a.running, len(a.flows))
			}
		})
	}
}

func TestAdmissionDoesNotDelayLightCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(1)
		var heavy, light burst
		for n := range 10 {
			heavy.start(a, fmt.Sprint("batch-", n), 2*minSlots, 100*time.Millisecond)
		}

		light.start(a, "checkout", 10, time.Millisecond)
		light.Wait()
		heavy.Wait()

		if light.longestWait != 0 || heavy.longestWait == 0 {
			t.Errorf("the light role waited %v, and the heavy roles %v", light.longestWait, heavy.longestWait)
		}
		if heavy.peak > 3*minSlots {
			t.Errorf("%d calls ran at once", heavy.peak)
		}
	})
}
