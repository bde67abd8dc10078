package cloudtrail_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	trail "keyward/internal/services/cloudtrail"
	"keyward/internal/storage/storagetest"
)

// reader follows the stream of a world.
type reader struct {
	w            *world
	position     string
	ids, notices []string
}

func (w *world) follow(since *time.Time) *reader {
	w.Helper()
	r := &reader{w: w}
	r.take(w.Begin(w.Context(), since))
	return r
}

func (r *reader) take(page trail.Page, err error) (more bool) {
	r.w.Helper()
	if err != nil {
		r.w.Fatal(err)
	}
	r.ids = append(r.ids, storagetest.IDsOf([]byte(strings.Join(page.Records, "\n")))...)
	r.position, r.notices = page.Position, append(r.notices, page.Notices...)
	return page.More
}

// expect reads to the end, and compares the events and notices since the last expect.
func (r *reader) expect(ids []string, notices ...string) {
	r.w.Helper()
	for r.take(r.w.Continue(r.w.Context(), r.position)) {
	}
	if !slices.Equal(r.ids, ids) {
		r.w.Fatalf("read %d events, want %d, or in another order", len(r.ids), len(ids))
	}
	if !slices.EqualFunc(r.notices, notices, strings.Contains) {
		r.w.Fatalf("notices %q, want %q", r.notices, notices)
	}
	r.ids, r.notices = nil, nil
}

// packEach packs an event for each Region on its own.
func (w *world) packEach(regions ...string) {
	w.Helper()
	var groups [][]*audit.Event
	for _, region := range regions {
		groups = append(groups, []*audit.Event{w.event("Encrypt", func(e *audit.Event) { e.Region = region })})
	}
	w.pack(groups...)
}

// mergeUpTo merges at most n times, as if the hour had ended.
func (w *world) mergeUpTo(n int) {
	w.Helper()
	w.now = w.now.Add(2 * time.Hour)
	for more := true; more && n > 0; n-- {
		var err error
		if more, err = trail.MergeSome(w.Service, w.Context()); err != nil {
			w.Fatal(err)
		}
	}
	w.now = w.now.Add(-2 * time.Hour)
}

func TestStreamFindsTheNewestEventInAnEarlierSegment(t *testing.T) {
	w := newWorld(t)
	w.packEach("us-east-1", "eu-west-1")
	r := w.follow(nil)
	w.packEach("us-east-1")
	w.mergeUpTo(10)
	r.expect(w.kept[2:])
}

func TestWhereStreamsBegin(t *testing.T) {
	w := newWorld(t)
	w.packEach("us-east-1")
	w.now = w.now.Add(time.Minute)
	w.keep("Encrypt", nil)
	second, future := w.now, w.now.Add(time.Hour)
	oldest, since, now, later := w.follow(&time.Time{}), w.follow(&second), w.follow(nil), w.follow(&future)
	w.keep("Decrypt", nil)
	oldest.expect(w.kept)
	since.expect(w.kept[1:])
	now.expect(w.kept[2:])
	later.expect(w.kept[2:])
}

func TestReaderThatIsBehindGetsBoundedPagesAndPacksNothing(t *testing.T) {
	w := newWorld(t)
	var events []*audit.Event
	for range 100 {
		events = append(events, w.event("Encrypt", func(e *audit.Event) { e.UserAgent = strings.Repeat("x", 25_000) }))
	}
	w.pack(events)
	r := w.follow(&time.Time{})
	if len(r.ids) != 41 { // the page ends within a segment of two
		t.Errorf("the first page has %d events", len(r.ids))
	}
	w.keep("Decrypt", nil)
	r.take(w.Continue(t.Context(), r.position))
	if packed := w.count(`SELECT sum(count) FROM trail_segment`); packed != 100 {
		t.Errorf("%d events are packed", packed)
	}
	r.expect(w.kept)
}

func TestStreamReportsPrunedEvents(t *testing.T) {
	w := newWorld(t)
	start := w.now
	w.packEach("us-east-1")
	away := w.follow(nil)
	w.now = start.Add(trail.Retention)
	w.packEach("us-east-1")
	before := w.follow(nil)
	w.now = start // a wrong clock: this event is pruned before the previous one
	w.packEach("eu-west-1")
	w.now = start.Add(trail.Retention + time.Hour)
	w.packEach("us-east-1")
	current := w.follow(nil)
	w.deliver()
	w.prune()

	left := []string{w.kept[1], w.kept[3]}
	away.expect(left, "have expired")
	away.expect(nil)
	before.expect(left[1:], "have expired")
	current.expect(nil)
	w.follow(&time.Time{}).expect(left)
}

func TestStreamReportsRestoresAndDamage(t *testing.T) {
	w := newWorld(t)
	r := w.follow(nil)
	w.packEach("us-east-1", "us-east-1", "us-east-1")
	w.count(`UPDATE trail_segment SET data = x'00' WHERE seq = 2 RETURNING seq`)
	if err := w.db.PutSetting(t.Context(), "restore", []byte("mark")); err != nil {
		t.Fatal(err)
	}
	r.expect([]string{w.kept[0], w.kept[2]}, "restored from a backup", "1 events are missing, because the segment 2")
	r.expect(nil)
}

// TestStreamRefusesForeignPositions has a second world in the role of a database that was restored, and then has other events.
func TestStreamRefusesForeignPositions(t *testing.T) {
	w, other := newWorld(t), newWorld(t)
	w.packEach("us-east-1", "us-east-1")
	position := w.follow(nil).position
	refused := func(w *world, position, cause string) {
		t.Helper()
		_, err := w.Continue(t.Context(), position)
		if f, ok := fault.As(err); !ok || f.Code != trail.InvalidPosition || !strings.Contains(f.Message, cause) {
			t.Errorf("%q: %v, want %q", position, err, cause)
		}
	}
	for range 4 {
		refused(other, position, "another installation")
		other.packEach("us-east-1")
	}
	for i := range position {
		refused(w, position[:i], "corrupted")
		refused(w, position[:i]+string(position[i]^1)+position[i+1:], "corrupted")
	}
}

// repacked returns a position after two events of different Regions, and a trail that has packed these again, together with a later event.
// The second event is in the same place in both.
func repacked(t *testing.T) (position string, again *world) {
	w, again := newWorld(t), newWorld(t)
	first, second := w.event("Encrypt", nil), w.event("Encrypt", func(e *audit.Event) { e.Region = "eu-west-1" })
	w.pack([]*audit.Event{first, second})
	again.pack([]*audit.Event{first, w.event("Decrypt", nil), second})
	return w.follow(&time.Time{}).position, again
}

func TestStreamRefusesPositionAfterAPartThatHasGrown(t *testing.T) {
	position, again := repacked(t)
	if _, err := again.Continue(t.Context(), position); err == nil || !strings.Contains(err.Error(), trail.InvalidPosition) {
		t.Errorf("got %v", err)
	}
}

func TestPositionOfTheLastReleaseGoesBackAfterARestore(t *testing.T) {
	position, again := repacked(t)
	if err := again.db.PutSetting(t.Context(), "restore", []byte("mark")); err != nil {
		t.Fatal(err)
	}
	r := &reader{w: again, position: trail.WithoutShape(position)}
	r.expect(again.kept, "restored from a backup")
	r.expect(nil)
}

func TestPositionOfTheLastReleaseRepeatsNothingFromTheBackup(t *testing.T) {
	w := newWorld(t)
	w.packEach("us-east-1", "eu-west-1", "us-east-1")
	r := &reader{w: w, position: trail.WithoutShape(w.follow(&time.Time{}).position)}
	if err := errors.Join(w.db.PutSetting(t.Context(), "restore", []byte("mark")), trail.NoteRestore(t.Context(), w.db.Trail())); err != nil {
		t.Fatal(err)
	}
	w.packEach("eu-west-1")
	r.expect(w.kept[3:], "restored from a backup")
}

// TestStreamFindsPartsThatAnOlderDatabaseHasMerged has a second world in the role of a copy whose first segment was still small.
func TestStreamFindsPartsThatAnOlderDatabaseHasMerged(t *testing.T) {
	w, older := newWorld(t), newWorld(t)
	groups := [][]*audit.Event{{w.event("Encrypt", func(e *audit.Event) { e.Region = "eu-west-1" })}}
	for range 100 {
		groups = append(groups, []*audit.Event{w.event("Encrypt", func(e *audit.Event) { e.UserAgent = strings.Repeat("x", 20_000) })})
	}
	w.pack(groups...)
	w.mergeUpTo(10)
	r := w.follow(&time.Time{})
	r.expect(w.kept)

	older.pack(groups...)
	older.packEach("eu-west-1", "us-east-1")
	older.mergeUpTo(10)
	r.w = older
	r.expect(older.kept[len(groups):])
}
