package cloudtrail

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestBacklogIsBoundedOnlyWhilePackingIsSlow(t *testing.T) {
	const limit = throttledBacklog
	damage := errors.New("damaged")
	synctest.Test(t, func(t *testing.T) {
		s := new(Service)
		for _, step := range []struct {
			name        string
			backlog     int64
			err         error
			pause       time.Duration // after the attempt
			least, most int           // of 1,000 calls are throttled
		}{
			{"the start", 0, nil, 0, 0, 0},
			{"one high estimate", 9 * limit, nil, 0, 0, 0},
			{"at the limit", limit, nil, 0, 0, 0},
			{"growth", 2 * limit, nil, 0, 0, 0},
			{"beyond the limit", limit * 7 / 6, nil, 0, 400, 600},
			{"further growth", 2 * limit, nil, 0, 400, 600},
			{"at the bound", 2 * limit, nil, 0, 1000, 1000},
			{"a stall", 2 * limit, nil, time.Minute, 0, 0},
			{"after the stall", 5 * limit, nil, 0, 0, 0},
			{"damage", 9 * limit, damage, 0, 0, 0},
			{"after the repair", 20 * limit, nil, 0, 0, 0},
			{"catching up", 19 * limit, nil, 0, 0, 0},
			{"new growth", 21 * limit, nil, 0, 0, 0},
			{"at the new bound", 21 * limit, nil, 0, 1000, 1000},
			{"damage at the bound", 21 * limit, damage, 0, 0, 0},
		} {
			s.bound.note(progress{oldest: time.Now()}, step.backlog, time.Now(), step.err)
			time.Sleep(step.pause)
			throttled := 0
			for range 1000 {
				if s.Behind() {
					throttled++
				}
			}
			if throttled < step.least || throttled > step.most {
				t.Errorf("%s: %d of 1,000 calls are throttled", step.name, throttled)
			}
		}
	})
}

func TestBacklogOfNodesAfterAStop(t *testing.T) {
	const rows = throttledBacklog / 1000 // of 1,000 bytes
	end := time.Now()
	before, after := end.Add(-time.Minute), end.Add(time.Second)
	type attempt struct {
		rows, mean int64
		oldest     time.Time
	}
	for name, c := range map[string]struct {
		attempts []attempt
		behind   bool
	}{
		"larger batches":     {[]attempt{{9 * rows, 1000, before}, {8 * rows, 5000, after}, {7 * rows, 5000, after}}, false},
		"outage directories": {[]attempt{{0, 0, time.Time{}}, {5 * rows, 1000, before}, {9 * rows, 1000, before}, {8 * rows, 1000, after}}, false},
		"later growth":       {[]attempt{{9 * rows, 1000, before}, {12 * rows, 1000, after}, {12 * rows, 1000, after}}, true},
	} {
		s := new(Service)
		s.bound.note(progress{}, 0, before, errors.New("the database is away"))
		for _, a := range c.attempts {
			s.bound.note(progress{Mark: Mark{MeanSize: a.mean}, oldest: a.oldest}, a.rows*a.mean, end, nil)
		}
		if s.Behind() != c.behind {
			t.Errorf("%s: the share of throttled calls is %.2f", name, s.bound.share)
		}
	}
}
