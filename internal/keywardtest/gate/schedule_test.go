package main

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestJobsStartWhileProcessorsAreIdle(t *testing.T) {
	jobs := []job{{row: row{pace: alone}}, {row: row{pace: alone}}, {row: row{pace: shares}}}
	jobs = append(jobs, slices.Repeat([]job{{row: row{pace: waits}}}, 7)...)
	for idle, want := range map[float64]int{0: 1, 0.5: 3} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var running []string
			most, ended := 0, 0
			do := func(j job) *result {
				mu.Lock()
				running = append(running, j.pace)
				most = max(most, len(running))
				if len(running) > 1 && slices.Contains(running, alone) {
					t.Errorf("these jobs run together: %v", running)
				}
				mu.Unlock()
				time.Sleep(time.Minute)
				mu.Lock()
				defer mu.Unlock()
				running = running[1:]
				return newResult(j)
			}
			scheduler{processors: 2, idleShare: func() float64 { return idle }}.run(jobs, do, func(*result) { ended++ })
			if most != want || ended != len(jobs) {
				t.Errorf("with %v idle, %d jobs ran at a time and %d ended, want %d and %d", idle, most, ended, want, len(jobs))
			}
		})
	}
}
