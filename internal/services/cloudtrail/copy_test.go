package cloudtrail_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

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
