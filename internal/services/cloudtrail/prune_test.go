package cloudtrail_test

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/api/audit"
	trail "keyward/internal/services/cloudtrail"
)

// TestPruningKeepsUp packs as many events as one round can. When they have expired, one round must remove them.
func TestPruningKeepsUp(t *testing.T) {
	w := newWorld(t)
	var events []*audit.Event
	for range 2000 {
		events = append(events, w.event("Encrypt", func(e *audit.Event) { e.UserAgent = strings.Repeat("x", 500) }))
	}
	w.pack(events)
	w.deliver()
	w.now = w.now.Add(trail.Retention + time.Hour)
	w.prune()
	if n := w.count(allSegments); n != 0 {
		t.Errorf("%d segments are left", n)
	}
}

// TestPruningAfterAnEarlyDate starts on a machine that has the date of 1970 until its clock is set.
func TestPruningAfterAnEarlyDate(t *testing.T) {
	w := newWorld(t)
	w.keep("Encrypt", nil)
	w.deliver()
	right := w.now.Add(trail.Retention + time.Hour)
	w.now = time.Unix(0, 0)
	w.prune()
	w.now = right
	w.prune()
	trail.Wait(w.Service, 4*24*time.Hour)
	w.prune()
	if n := w.count(allSegments); n != 0 {
		t.Errorf("%d segments are left after four days", n)
	}
}

// TestDamagedSegmentExpires damages the oldest segment. It must not keep the others in the database.
func TestDamagedSegmentExpires(t *testing.T) {
	w := newWorld(t)
	w.scatter(3)
	w.deliver()
	w.execute(`UPDATE trail_segment SET data = x'00' WHERE seq = 1`)
	w.now = w.now.Add(trail.Retention + time.Hour)
	w.prune()
	if n := w.count(allSegments); n != 0 {
		t.Errorf("%d segments are left", n)
	}
}
