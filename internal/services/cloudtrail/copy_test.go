package cloudtrail_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

// TestNodesCopyFiles lets two nodes with separate directories take turns. Each directory must get all files, and there must be one chain.
func TestNodesCopyFiles(t *testing.T) {
	w := newWorldWithoutKey(t)
	folders := []string{w.trailDir(), filepath.Join(w.dir, "other")}
	nodes := []*trail.Service{w.node(folders[0]), w.node(folders[1])}
	for hour := range 3 {
		for range 5 {
			w.keep("X", nil)
		}
		w.now = w.now.Add(time.Hour)
		for i := range nodes {
			w.Service = nodes[(hour+i)%len(nodes)] // the first delivers, the other copies
			w.runOnce()
		}
	}
	if err := os.RemoveAll(folders[1]); err != nil {
		t.Fatal(err)
	}
	w.Service = w.node(folders[1])
	w.runOnce()
	for _, dir := range folders {
		if r := w.verifyFolder(dir, true); len(r.Findings) != 0 || r.Digests != 3 || r.Logs != 3 || r.Records != len(w.kept) {
			t.Errorf("%s: %+v", dir, r)
		}
	}
}

// A new node writes each file that the record of a restore does not excuse.
func TestNewNodeAfterLimitedRestore(t *testing.T) {
	for name, untilEvent := range map[string]time.Duration{
		"an empty digest before the boundary": time.Minute,
		"a digest in the boundary's second":   time.Second / 4,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ownRegion()
			w.keep("Expired", nil)
			w.deliver()
			w.now = w.now.Add(2 * time.Hour)
			w.runOnce()

			boundary := w.now.Add(time.Minute).Truncate(time.Second).Add(time.Second / 4)
			w.now = boundary.Add(untilEvent)
			w.keep("Kept", nil)
			w.deliver()

			must.Do(t, w.NoteMissing(t.Context(), boundary))
			must.Do(t, w.NoteAbsentFiles(t.Context()))

			dir := filepath.Join(w.dir, "new")
			must.Do(t, os.MkdirAll(filepath.Join(dir, trail.LogsDir), 0o700)) // as a node does at startup
			w.Service = w.node(dir)
			w.runOnce()
			if r := w.verifyFolder(dir, true); len(r.Findings) != 0 || r.Records != 1 {
				t.Errorf("got %+v", r)
			}
		})
	}
}
