package cloudtrail_test

import (
	"testing"

	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
	"keyward/internal/storage/salvage"
)

const deferredRows = `trail_segment WHERE indexed = 0`

// withDeferred returns a simulation in which all segments are deferred.
func withDeferred(t *testing.T, events int) *simulation {
	s := newSQLiteSimulation(t, *firstSeed)
	s.record(events)
	s.check()
	s.equal("deferred segments", s.count(`trail_segment`), s.count(deferredRows))
	return s
}

func TestFewKeysAreIndexedImmediately(t *testing.T) {
	s := newSQLiteSimulation(t, *firstSeed)
	s.record(5)
	s.check()
	s.equal("deferred segments", 0, s.count(deferredRows))
}

// TestIndexingResumes fails each phase of a batch halfway, while further events arrive.
func TestIndexingResumes(t *testing.T) {
	s := withDeferred(t, 2500)

	for _, failure := range []string{
		`INSERT ON trail_term WHEN new.term > 0`,
		`INSERT ON kms_key_use WHEN new.key_id > 'mrk-8'`,
		`INSERT ON kms_key_use WHEN new.key_id > 'mrk-f'`,
		`UPDATE ON trail_segment WHEN new.seq = 9`,
		`DELETE ON kms_key_use`,
	} {
		must.Get(s.raw.Exec(`CREATE TRIGGER failure BEFORE ` + failure + `
			BEGIN SELECT raise(ABORT, 'the disk is full'); END`))
		if s.process().FlushIndex(t.Context()) == nil {
			t.Fatalf("indexing did not reach %s", failure)
		}
		must.Get(s.raw.Exec(`DROP TRIGGER failure`))

		s.record(50)
		s.check()
	}

	s.index()
	s.check()
	s.equal("deferred segments", 0, s.count(deferredRows))
}

func TestCorruptedSummariesAreComputedAgain(t *testing.T) {
	s := withDeferred(t, 200)
	must.Get(s.raw.Exec(`UPDATE trail_segment SET ids = substr(ids, 9)`))

	must.Do(t, s.process().FlushIndex(t.Context()))
	s.check()
}

func TestRepairRebuildsDeferredSegments(t *testing.T) {
	s := withDeferred(t, 200)
	minutes := s.count(`trail_minute`)

	damage := salvage.Damage{Tables: []string{"trail_term"}}
	for _, statement := range damage.Sequels() {
		must.Get(s.raw.Exec(statement))
	}

	must.Do(t, s.process().FlushIndex(t.Context()))
	s.check()
	s.equal("minutes", minutes, s.count(`trail_minute`))
}

func TestPruningRemovesTermsInBatches(t *testing.T) {
	s := withDeferred(t, 200)
	s.index()

	s.now = s.now.Add(trail.Retention)
	s.age()
	s.equal("segments", 0, s.count(`trail_segment`))
	if s.count(`trail_term`) == 0 {
		t.Error("the terms were deleted together with their segments")
	}

	s.sweep()
	s.equal("terms", 0, s.count(`trail_term`))
}
