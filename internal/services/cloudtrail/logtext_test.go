package cloudtrail_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"

	"keyward/internal/api/audit"
)

// packLarge stores events of 100 KB.
func (w *world) packLarge(n int) {
	w.Helper()
	var events []*audit.Event
	for range n {
		events = append(events, w.event("Encrypt", func(e *audit.Event) { e.Request.Add("padding", strings.Repeat("x", 100_000)) }))
	}
	w.pack(events)
}

// TestLogFileOfManySegments delivers more segments than are read at once.
func TestLogFileOfManySegments(t *testing.T) {
	w := newWorld(t)
	for range 20 {
		w.packLarge(1)
	}
	w.deliver()
	if ids := w.deliveredIDs(); !slices.Equal(ids, w.kept) {
		t.Errorf("delivered %q, want %q", ids, w.kept)
	}
}

func TestPagesOfLookupsAreLimitedInBytes(t *testing.T) {
	w := newWorld(t)
	w.packLarge(15)
	if page := w.lookup(&cloudtrail.LookupEventsInput{}); len(page.Events) != 11 {
		t.Errorf("the first page has %d events", len(page.Events))
	}
	cachedText(t, "found", w.all(cloudtrail.LookupEventsInput{}), w.kept)
}
