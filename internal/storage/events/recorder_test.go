package events

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/api/audit"
)

func event(id string) *audit.Event {
	return &audit.Event{ID: id, Name: "Test", Time: time.UnixMilli(1e12)}
}

// TestRelaxedEventsWaitForASlowDisk blocks the first write while more events arrive than a batch holds.
func TestRelaxedEventsWaitForASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		r := NewRecorder(func(Batch) error {
			<-release
			return nil
		}, RecorderOptions{Relaxed: true})
		e := event("large")
		e.Request.Add("large", strings.Repeat("x", 90_000)) // longer values are left out of the record
		line, err := e.AppendLines(nil)
		if err != nil {
			t.Fatal(err)
		}
		record := func() {
			if err := r.Record(t.Context(), e); err != nil {
				t.Error(err)
			}
		}
		record()
		time.Sleep(relaxedBatchDelay)
		synctest.Wait()               // for the first write
		fit := maxBatch/len(line) + 1 // a batch is full when it is larger than maxBatch
		var recorded atomic.Int64
		var all sync.WaitGroup
		for range 4 * fit {
			all.Go(func() {
				record()
				recorded.Add(1)
			})
		}
		synctest.Wait()
		if n := recorded.Load(); n != int64(fit) {
			t.Errorf("%d events were accepted, %d fit in a batch", n, fit)
		}
		close(release)
		all.Wait()
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// TestFailedWrites has the first two writes fail: a durable Recorder refuses their events, a relaxed one keeps them.
func TestFailedWrites(t *testing.T) {
	for _, relaxed := range []bool{false, true} {
		t.Run(fmt.Sprint("relaxed ", relaxed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				full, writes := errors.New("disk full"), 0
				var kept strings.Builder
				r := NewRecorder(func(b Batch) error {
					if writes++; writes <= 2 {
						return full
					}
					kept.Write(b.Events)
					return nil
				}, RecorderOptions{Relaxed: relaxed})
				first := r.Record(t.Context(), event("first"))
				if relaxed {
					if err := r.Flush(t.Context()); first != nil || !errors.Is(err, full) {
						t.Errorf("answered with %v, flushed with %v", first, err)
					}
				} else if !errors.Is(first, full) {
					t.Errorf("an event that was not written: %v", first)
				}
				if err := r.Record(t.Context(), event("second")); !errors.Is(err, full) {
					t.Errorf("an event after one that could not be written: %v", err)
				}
				time.Sleep(3 * retryTime)
				if err := r.Record(t.Context(), event("third")); err != nil {
					t.Error(err)
				}
				if err := r.Close(); err != nil {
					t.Error(err)
				}
				if got := strings.Contains(kept.String(), "first"); got != relaxed || !strings.Contains(kept.String(), "third") {
					t.Errorf("kept %s", kept.String())
				}
			})
		})
	}
}
