package cloudtrail_test

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestRewrite writes the files of a trail again, whose database loses more and more.
func TestRewrite(t *testing.T) {
	w := newWorld(t)
	w.deliveries(3)
	w.deliver()
	original := w.verify(true)
	for _, c := range []struct {
		what, change     string
		removed, missing int
	}{
		{"all events", `SELECT 1`, 0, 0},
		{"the oldest events pruned", `DELETE FROM trail_segment WHERE file = (SELECT min(file) FROM trail_segment)`, 1, 0},
		{"the newest events damaged", `UPDATE trail_segment SET data = x'00' WHERE file = (SELECT max(file) FROM trail_segment)`, 1, 1},
		{"the newest events deleted", `DELETE FROM trail_segment WHERE file = (SELECT max(file) FROM trail_segment)`, 1, 1},
		{"no events, and a planned digest", `DELETE FROM trail_segment;
			UPDATE trail_file SET written = 0 WHERE seq = (SELECT max(digest) FROM trail_file)`, original.Digests, 0},
	} {
		db, err := sql.Open("sqlite", "file:"+filepath.Join(w.dir, "keyward.db"))
		if err == nil {
			_, err = db.Exec(c.change)
			err = errors.Join(err, db.Close(), os.RemoveAll(w.trailDir()))
		}
		if err != nil {
			t.Fatal(err)
		}
		if missing, err := w.Rewrite(t.Context()); err != nil || missing != c.missing {
			t.Errorf("with %s, %d files are missing: %v", c.what, missing, err)
		}
		got := w.verify(true)
		if len(got.Findings) != c.missing || got.Removed.Digests != c.removed || got.Digests != original.Digests-c.removed {
			t.Errorf("with %s: %+v", c.what, got)
		}
	}
}
