package wire

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/api/operation"
)

// burst records what happens to calls that all arrive at once.
type burst struct {
	sync.WaitGroup
	account string
	body    []byte

	mu                       sync.Mutex
	running, peak, throttled int
	longestWait              time.Duration
}

// start makes calls as a role. Each takes the given time once admitted.
func (b *burst) start(a *admission, role string, calls int, duration time.Duration) {
	for range calls {
		b.Go(func() {
			ctx := operation.Detach(context.Background())
			operation.SetOwner(ctx, operation.Owner{Account: cmp.Or(b.account, "111122223333"), ID: role})
			s, err := a.acquire(ctx, "kms:Decrypt", b.body)
			defer s.Release()

			b.mu.Lock()
			defer b.mu.Unlock()
			b.longestWait = max(b.longestWait, operation.Waited(ctx))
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

func TestAdmissionDoesNotDelayQuietAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(1)
		var busy burst
		for n := range 50 {
			busy.start(a, fmt.Sprint("batch-", n), 100, 100*time.Millisecond)
		}

		quiet := burst{account: "444455556666"}
		quiet.start(a, "checkout", minSlots/2, time.Millisecond)
		quiet.Wait()
		busy.Wait()

		if quiet.longestWait != 0 || busy.longestWait == 0 {
			t.Errorf("the quiet account waited %v, and the busy one %v", quiet.longestWait, busy.longestWait)
		}
	})
}

func TestAdmissionQueuesLargeRequestsWithinItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 32
		a := newAdmission(1)
		body := make([]byte, maxLargeBodies/room)

		var small burst
		busy, quiet := burst{body: body}, burst{body: body, account: "444455556666"}
		small.start(a, "batch", minSlots, 100*time.Millisecond)
		busy.start(a, "batch", room+10, time.Millisecond)
		quiet.start(a, "checkout", 10, time.Millisecond)
		small.Wait()
		busy.Wait()
		quiet.Wait()

		if busy.throttled != 10 || busy.longestWait == 0 || quiet.throttled != 0 || a.largeBodies.Load() != 0 {
			t.Errorf("%d and %d calls were throttled, after up to %v, and %d bytes leaked",
				busy.throttled, quiet.throttled, busy.longestWait, a.largeBodies.Load())
		}
	})
}
