package material

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
)

// occupy takes a slot that must be free.
func occupy(t *testing.T, slots *limiter) fair.Slot {
	t.Helper()
	slot, err := slots.acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return slot
}

func TestLimiter(t *testing.T) {
	for _, slots := range []*limiter{newLimiter(0), newPatientLimiter(0)} {
		synctest.Test(t, func(t *testing.T) {
			defer occupy(t, slots).Release()

			ctx := operation.Detach(t.Context())
			if _, err := slots.acquire(ctx); !errors.Is(err, operation.Queued) || operation.Waited(ctx) != maxWait {
				t.Errorf("after %v: %v", operation.Waited(ctx), err)
			}
		})
	}
}

// load starts calls at an interval, each of which needs the only slot for 10 ms. It returns the number of throttled calls, and the longest
// wait of the others among the last hundred.
func load(t *testing.T, slots *limiter, calls int, interval time.Duration) (throttled int, longest time.Duration) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for n := range calls {
		all.Go(func() {
			begun := time.Now()
			slot, err := slots.acquire(t.Context())
			mu.Lock()
			if err != nil {
				throttled++
			} else if n >= calls-100 {
				longest = max(longest, time.Since(begun))
			}
			mu.Unlock()
			if err == nil {
				time.Sleep(10 * time.Millisecond)
				slot.Release()
			}
		})
		time.Sleep(interval)
	}
	all.Wait()
	return throttled, longest
}

func TestOnlyLastingOverloadIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := newLimiter(0)
		if throttled, longest := load(t, slots, 2000, 5*time.Millisecond); throttled < 800 || throttled > 1000 || longest > 1010*time.Millisecond {
			t.Errorf("at twice the capacity, %d of 2,000 calls are throttled, and others wait up to %v", throttled, longest)
		}
		if throttled, _ := load(t, slots, 180, 0); throttled > 0 {
			t.Errorf("%d calls of a burst are throttled", throttled)
		}
		time.AfterFunc(10*time.Second, occupy(t, slots).Release)
		if throttled, _ := load(t, slots, 100, 0); throttled > 0 {
			t.Errorf("%d calls behind a stalled one are throttled", throttled)
		}
		if throttled, _ := load(t, newPatientLimiter(0), 1000, 0); throttled > 0 {
			t.Errorf("%d generations of keys are throttled", throttled)
		}
	})
}

func TestFullQueueThrottlesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots, atOnce := newLimiter(0), 0
		var all sync.WaitGroup
		all.Go(func() { load(t, slots, 2500, 2*time.Millisecond) })
		time.Sleep(4 * time.Second)
		var mu sync.Mutex
		for range 20 { // more than the queue has room for
			all.Go(func() {
				begun := time.Now()
				slot, err := slots.acquire(t.Context())
				if err == nil {
					slot.Release()
				}
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(err, operation.Queued) && time.Since(begun) == throttlePause {
					atOnce++
				}
			})
		}
		if all.Wait(); atOnce < 15 {
			t.Errorf("%d of 20 calls are throttled after only the pause", atOnce)
		}
	})
}

func TestNoSlotForAClientThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request, leave := context.WithCancel(t.Context())
		leave()
		slots, gone := newLimiter(0), operation.Detach(request)
		first, err := slots.acquire(gone)
		if err != nil {
			t.Fatalf("without a wait: %v", err)
		}
		time.AfterFunc(time.Second, first.Release)
		if _, err := slots.acquire(gone); !errors.Is(err, operation.ClientLeft) {
			t.Errorf("after a wait: %v", err)
		}
		occupy(t, slots)

		patient := newPatientLimiter(0)
		time.AfterFunc(time.Second, occupy(t, patient).Release)
		if _, err := patient.acquire(gone); err != nil {
			t.Errorf("behind the generation of a key: %v", err)
		}
	})
}

// Each operation takes a millisecond on the only slot. The slot must stay busy while finished requests wait for their group.
func TestRequestsOfALongQueueFinishInGroups(t *testing.T) {
	for requests, want := range map[int][]int64{ // when each continues, in milliseconds
		1:  {1},
		8:  {1, 2, 3, 4, 5, 6, 7, 8},
		16: {3, 3, 3, 5, 5, 7, 7, 9, 9, 10, 11, 12, 13, 14, 15, 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			slots, begun := newLimiter(0), time.Now()
			got := make([]int64, requests)
			var all sync.WaitGroup
			for n := range requests {
				all.Go(func() {
					slot, err := slots.acquire(t.Context())
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(time.Millisecond)
					slots.releaseInGroup(t.Context(), slot)
					got[n] = time.Since(begun).Milliseconds()
				})
			}
			all.Wait()
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%d requests continued after %v ms, want %v", requests, got, want)
			}
		})
	}
}

func TestAGroupThatStaysIncompleteContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := newLimiter(0)
		first := occupy(t, slots)
		for range 4 * queuePerGroup {
			go func() { _, _ = slots.acquire(t.Context()) }() // one never finishes; the others give up when the test ends
		}
		synctest.Wait()
		begun := time.Now()
		slots.releaseInGroup(t.Context(), first)
		if waited := time.Since(begun); waited != maxGroupWait {
			t.Errorf("waited %v, want %v", waited, maxGroupWait)
		}
	})
}

func TestQuietAccountWaitsForOneOperation(t *testing.T) {
	const operationTime = 10 * time.Millisecond

	for _, slots := range []*limiter{newLimiter(0), newPatientLimiter(0)} {
		synctest.Test(t, func(t *testing.T) {
			var busy sync.WaitGroup
			defer busy.Wait()
			busy.Go(func() { load(t, slots, 1000, operationTime/2) })
			time.Sleep(4 * time.Second)

			ctx, begun := operation.Detach(t.Context()), time.Now()
			operation.SetOwner(ctx, operation.Owner{Account: "444455556666"})
			slot, err := slots.acquire(ctx)
			slots.releaseInGroup(ctx, slot)
			if err != nil || time.Since(begun) > operationTime {
				t.Errorf("after %v: %v", time.Since(begun), err)
			}
		})
	}
}
