//go:build long

package postgres

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
	"keyward/internal/storage/storagetest"
)

// TestLostAnswersOfEvents breaks connections when events are sent. Each event must be stored once.
func TestLostAnswersOfEvents(t *testing.T) {
	const zstdMagic = "\x28\xb5\x2f\xfd"
	var sent atomic.Int64
	db := join(t, through(t, postgrestest.Database(t, ""), zstdMagic, func() postgrestest.Fate { return postgrestest.Fate(sent.Add(1)) % postgrestest.Fates }))
	const calls = 12
	var want []string
	for i := range calls {
		want = append(want, fmt.Sprintf("%02d", i))
		if err := db.Record(t.Context(), &audit.Event{ID: want[i], Name: "Test"}); err != nil {
			t.Fatal(err)
		}
	}
	if got := storagetest.EventIDs(t, db.DB); !slices.Equal(got, want) {
		t.Errorf("events %q", got)
	}
	if sent.Load() <= calls {
		t.Errorf("%d messages for %d events: no connection broke", sent.Load(), calls)
	}
}

// TestCallWaitsForASecondAttempt stalls the first attempt to store an event until it times out.
func TestCallWaitsForASecondAttempt(t *testing.T) {
	db := join(t, postgrestest.Database(t, ""))
	must(db.log.write.Exec(`CREATE SEQUENCE attempts;
		CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF nextval('attempts') = 1 THEN PERFORM pg_sleep(1.1); END IF;
			RETURN NEW;
		END $$;
		CREATE TRIGGER stall BEFORE INSERT ON audit_batch FOR EACH ROW EXECUTE FUNCTION stall()`))

	noError(t, db.Record(t.Context(), &audit.Event{ID: "slow", Name: "Test"}))
	if got := storagetest.EventIDs(t, db.DB); !slices.Equal(got, []string{"slow"}) {
		t.Errorf("events %q", got)
	}
}

// TestEventsSentAgain sends a batch again after another node has packed it, and after a later one.
func TestEventsSentAgain(t *testing.T) {
	url := postgrestest.Database(t, "")
	log, other := join(t, url).log, join(t, url).DB
	send := func(number int64, id string) {
		t.Helper()
		b := batch{Node: log.node, After: number - 1, Number: number, Uses: []byte("[]"), events: compress([]byte(`{"eventID":"` + id + "\"}\n"))}
		if err := log.send(t.Context(), time.Minute, b); err != nil {
			t.Fatal(err)
		}
	}
	send(1, "first")
	if got := packAll(t, other); !slices.Equal(got, []string{"first"}) {
		t.Errorf("packed %q", got)
	}
	send(1, "first")
	send(2, "second")
	send(1, "first")
	if got := storagetest.EventIDs(t, other); !slices.Equal(got, []string{"second"}) {
		t.Errorf("events %q", got)
	}
}

// TestNodeGivenUp removes a node from the database. It must store no more events, and change nothing.
func TestNodeGivenUp(t *testing.T) {
	db := join(t, postgrestest.Database(t, ""))
	if _, err := db.log.write.Exec(`DELETE FROM node`); err != nil {
		t.Fatal(err)
	}
	if err := db.Record(t.Context(), &audit.Event{Name: "Test"}); !errors.Is(err, ErrGivenUp) {
		t.Errorf("a call: %v", err)
	}
	if err := db.ChangeSetting(t.Context(), &audit.Event{Name: "Test"}, "a", []byte("b")); !errors.Is(err, ErrGivenUp) {
		t.Errorf("a change: %v", err)
	}
}

// TestNodesPackTogether packs the same events on several nodes at the same time. Each event must be packed once.
func TestNodesPackTogether(t *testing.T) {
	url := postgrestest.Database(t, "")
	const nodes, rounds = 3, 20
	var all []*sqlstore.DB
	for range nodes {
		all = append(all, join(t, url).DB)
	}
	packed := make(chan string, 2*nodes*rounds)
	var running sync.WaitGroup
	for n, db := range all {
		running.Go(func() {
			for i := range rounds {
				if err := db.Record(t.Context(), &audit.Event{ID: fmt.Sprint(n, "-", i), Name: "Test"}); err != nil {
					t.Error(err)
				}
				for _, id := range packAll(t, db) {
					packed <- id
				}
			}
		})
	}
	running.Wait()
	for _, id := range packAll(t, all[0]) { // a node that lost its last conflict has left an event
		packed <- id
	}
	close(packed)
	count := map[string]int{}
	for id := range packed {
		count[id]++
	}
	if len(count) != nodes*rounds {
		t.Errorf("%d of %d events are packed", len(count), nodes*rounds)
	}
	for id, n := range count {
		if n != 1 {
			t.Errorf("event %s is packed %d times", id, n)
		}
	}
}

func TestPositionsOfWaitingEvents(t *testing.T) {
	db := join(t, postgrestest.Database(t, ""))
	for range 3 {
		if err := db.Record(t.Context(), &audit.Event{Name: "Test"}); err != nil {
			t.Fatal(err)
		}
	}
	for waiting := int64(3); waiting > 0; waiting-- {
		m, _, err := db.Trail().Waiting(t.Context(), func([]byte) bool { return waiting == 1 })
		if err = errors.Join(err, db.Trail().Pack(t.Context(), nil, m)); err != nil {
			t.Fatal(err)
		}
		if backlog := db.Trail().Backlog(); m.End-m.Start != waiting || backlog != (waiting-1)*m.MeanSize {
			t.Errorf("of %d batches: %+v, and %d bytes are left", waiting, m, backlog)
		}
	}
}

// TestBacklogAfterAnOutage puts one large row, as replayed from an outage directory, before many
// small ones. Overestimating the small rows would throttle calls on an idle node.
func TestBacklogAfterAnOutage(t *testing.T) {
	const replayed, later = 500, 20
	db := join(t, postgrestest.Database(t, ""))
	line := []byte(`{"eventID":"example"}` + "\n")

	var batches []batch
	for n := range int64(replayed + later) {
		batches = append(batches, batch{Node: db.log.node, After: n, Number: n + 1, Uses: []byte("[]"), events: compress(line)})
	}
	if err := db.log.send(t.Context(), time.Minute, batches[:replayed]...); err != nil {
		t.Fatal(err)
	}
	for _, b := range batches[replayed:] {
		if err := db.log.send(t.Context(), time.Minute, b); err != nil {
			t.Fatal(err)
		}
	}

	_, _, err := db.Trail().Waiting(t.Context(), func([]byte) bool { return false })
	if err != nil {
		t.Fatal(err)
	}

	if got, want := db.Trail().Backlog(), int64(later*len(line)); got < want/2 || got > want*2 {
		t.Errorf("the backlog is %d bytes, want about %d", got, want)
	}
}

// packAll packs the events that wait, and returns their IDs.
func packAll(t *testing.T, db *sqlstore.DB) (ids []string) {
	upTo, _, err := db.Trail().Waiting(t.Context(), func(lines []byte) bool {
		ids = append(ids, storagetest.IDsOf(lines)...)
		return true
	})
	if err == nil {
		err = db.Trail().Pack(t.Context(), nil, upTo)
	}
	if errors.Is(err, fault.ErrConflict) { // another node was first
		return nil
	}
	if err != nil {
		t.Error(err)
	}
	return ids
}
