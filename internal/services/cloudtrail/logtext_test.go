package cloudtrail_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"

	"keyward/internal/api/audit"
	"keyward/internal/base/stablegzip"
	"keyward/internal/keywardtest/must"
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

// TestLogFileIsCompressedAsInOnePiece guards the bytes that nodes of all releases must agree on. The file has more segments than are read at once.
func TestLogFileIsCompressedAsInOnePiece(t *testing.T) {
	w := newWorld(t)
	for range 20 {
		w.packLarge(1)
	}
	w.deliver()
	if ids := w.deliveredIDs(); !slices.Equal(ids, w.kept) {
		t.Errorf("delivered %q, want %q", ids, w.kept)
	}
	for _, path := range w.files() {
		if !strings.HasSuffix(path, ".gz") {
			continue
		}
		var want bytes.Buffer
		z := stablegzip.NewWriter(&want)
		_, err := z.Write(w.read(path))
		must.Do(t, errors.Join(err, z.Close()))
		if !bytes.Equal(must.Get(os.ReadFile(filepath.Join(w.trailDir(), path))), want.Bytes()) {
			t.Errorf("%s has other bytes", path)
		}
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
