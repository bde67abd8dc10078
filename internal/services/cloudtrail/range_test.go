package cloudtrail_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	trail "keyward/internal/services/cloudtrail"
)

// TestVerifyFromIgnoresOlderFiles removes the files one by one, oldest first. The range that begins after the removed ones has no findings.
func TestVerifyFromIgnoresOlderFiles(t *testing.T) {
	w := newWorld(t)
	w.deliveries(3)
	keys, err := trail.ProvenKeys(t.Context(), w.db, w.root)
	if err != nil {
		t.Fatal(err)
	}
	findings := func(from time.Time) []trail.Finding {
		report, err := trail.Verify(t.Context(), trail.Source{Dir: w.trailDir(), Keys: keys, Store: w.db.Trail(), From: from, Now: w.now})
		if err != nil {
			t.Fatal(err)
		}
		return report.Findings
	}
	err = w.db.Trail().Files(t.Context(), 0, func(f *trail.File) error {
		path := filepath.Join(w.trailDir(), f.Path)
		if f.Kind == trail.Digest {
			if err := os.Remove(path + ".sig"); err != nil {
				return err
			}
		}
		err := os.Remove(path)
		if found := findings(f.End.Add(time.Second)); len(found) > 0 {
			t.Errorf("after %s: %v", f.Path, found)
		}
		if len(findings(f.End)) == 0 {
			t.Errorf("%s is in the range, and is not missed", f.Path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
