package cloudtrail_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	trail "keyward/internal/services/cloudtrail"
)

func TestIndexRowsOfACrashAreRemovedLater(t *testing.T) {
	s := withDeferred(t, 200)
	s.index()
	s.now = s.now.Add(trail.Retention)
	s.age()
	s.crash(0, (*trail.Service).CatchUp)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	p := s.process()
	running.Go(func() { p.Run(ctx) })
	running.Go(func() { p.RunIndexing(ctx) })
	wait.For(t, "an empty index", func() bool {
		return s.count(`trail_term`) == 0 && s.count(`kms_key_use`) == 0
	})
}

func TestSweepOnSQLite(t *testing.T) { testSweep(newSQLiteSimulation(t, *firstSeed)) }

// testSweep lets one day expire, and half of the next. The sweep crashes again and again.
func testSweep(s *simulation) {
	s.now = s.now.Add(23 * time.Hour)
	_, last := trail.DayRange(trail.DayOf(s.now))
	s.record(3000) // each Region's counts need several transactions
	s.check()

	for range 2 {
		s.now = s.now.Add(12 * time.Hour)
		s.record(200)
		s.check()
	}
	s.index()

	// These rows have no segments. They need several transactions, and span midnight.
	must.Get(s.raw.Exec(fmt.Sprintf(`INSERT INTO trail_term (term, last_ms, segment)
		WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < 5000)
		SELECT 7, %d - n, 0 FROM numbers`, last+10)))

	s.now = s.now.Add(trail.Retention - time.Hour)
	s.prune()
	terms := s.count(fmt.Sprint(`trail_term WHERE last_ms > `, last))
	uses := s.count(fmt.Sprint(`kms_key_use WHERE last_ms > `, last))

	for after := 10; after < 1000; after *= 2 {
		s.crash(after, trail.Sweep)
	}
	s.sweep()

	s.equal("terms", terms, s.count(`trail_term`))
	s.equal("uses", uses, s.count(`kms_key_use`))
	s.check()
}

func TestNothingIsSweptBeyondTheHorizon(t *testing.T) {
	s := withDeferred(t, 200)
	s.index()
	horizon := s.now
	s.now = s.now.Add(trail.Retention)
	s.age()
	terms := s.count(`trail_term`)

	must.Do(t, trail.Sweep(trail.New(trail.Config{
		Store:   s.process().db.Trail(),
		Now:     func() time.Time { return s.now },
		Horizon: func(context.Context) time.Time { return horizon },
	}), t.Context()))
	s.equal("terms", terms, s.count(`trail_term`))
}
