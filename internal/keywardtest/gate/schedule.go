package main

import (
	"slices"
	"time"
)

// A further job starts if the processors were idle for more than spareShare of the last interval.
const (
	interval   = time.Second
	spareShare = 0.1
)

// scheduler decides when jobs start.
type scheduler struct {
	processors int
	idleShare  func() float64 // since its last call
}

// idleMeter returns a function for scheduler.idleShare that measures this machine.
func idleMeter() func() float64 {
	last := readTicks()
	return func() float64 {
		now := readTicks()
		idle, _ := now.sharesSince(last)
		last = now
		return idle
	}
}

// run calls do for each job, and done for each result. The calls of done do not overlap.
func (s scheduler) run(jobs []job, do func(job) *result, done func(*result)) {
	queue := slices.Clone(jobs)
	slices.SortStableFunc(queue, func(a, b job) int { return slices.Index(paces, a.pace) - slices.Index(paces, b.pace) })
	results := make(chan *result)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	running, spare := 0, false
	for len(queue) > 0 || running > 0 {
		if len(queue) > 0 && s.admits(queue[0], running, spare) {
			next := queue[0]
			queue, running, spare = queue[1:], running+1, false
			go func() { results <- do(next) }()
		}
		select {
		case r := <-results:
			running--
			done(r)
		case <-ticker.C:
			spare = s.idleShare() > spareShare
		}
	}
}

// admits reports whether a job may start. Jobs that run alone are the last in the queue, so none starts beside one of them.
func (s scheduler) admits(next job, running int, spare bool) bool {
	if running == 0 {
		return true
	}
	// Jobs that wait now will compute later. And servers cost processor time for as long as they run, so crowded tests cost more.
	return next.pace != alone && spare && running <= s.processors
}
