package cloudtrail_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

const (
	newestLog    = `(SELECT max(seq) FROM trail_file WHERE kind = 'log')`
	deleteNewest = `DELETE FROM trail_segment WHERE file = ` + newestLog
)

// newCorrectedWorld keeps two days. Its clock was a month ahead for five days, and has just gone back.
func newCorrectedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.limitDays(2)
	w.archivedDays(1)
	today := w.now

	w.now = today.Add(30 * day)
	w.archivedDays(5)
	w.pruneAll(w.Service)
	w.wantSegments(2)

	w.now = today
	return w
}

func TestDeletionAfterTheClockWasAhead(t *testing.T) {
	inNewRegion := func(e *audit.Event) { e.Region = "eu-west-1" }

	for name, c := range map[string]struct {
		change func(*audit.Event)
		cover  string // a statement that tries to hide the deletion
	}{
		"same region": {cover: `SELECT 1`},
		"new region":  {inNewRegion, `SELECT 1`},
		"moved to an old digest": {cover: `UPDATE trail_file
			SET digest = (SELECT min(seq) FROM trail_file WHERE kind = 'digest') WHERE seq = ` + newestLog},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCorrectedWorld(t)
			w.keep("Encrypt", c.change)
			w.deliver()
			w.pruneAll(w.Service)
			w.wantFindings(0)

			w.execute(c.cover + ";" + deleteNewest)
			w.wantFindings(1)
		})
	}
}

func TestEventsExpireAfterTheClockWasAhead(t *testing.T) {
	w := newCorrectedWorld(t)

	for range 4 {
		w.archivedDays(1)
		w.pruneAll(w.Service)
		w.wantFindings(0)
	}
	w.wantSegments(2 + 2)

	w.execute(`DELETE FROM trail_segment WHERE seq IN (SELECT seq FROM trail_segment ORDER BY seq DESC LIMIT 2)`)
	w.wantFindings(2)
}

func TestNodeCopiesFilesAfterTheClockWasAhead(t *testing.T) {
	w := newCorrectedWorld(t)
	w.archivedDays(1)

	dir := t.TempDir()
	must.Do(t, trail.DeliverDue(w.node(dir), t.Context()))
	if r := w.verifyFolder(dir, false); r.Records != 2+1 {
		t.Errorf("the node has the files of %d events", r.Records)
	}
}

func TestRewriteAfterTheClockWasAhead(t *testing.T) {
	w := newCorrectedWorld(t)
	w.archivedDays(2)
	w.execute(deleteNewest)

	must.Do(t, os.RemoveAll(w.trailDir()))
	if missing, err := w.Rewrite(t.Context()); missing != 1 || err != nil {
		t.Errorf("a restore misses %d files: %v", missing, err)
	}
}

func TestRestoreToNodesAfterTheClockWasAhead(t *testing.T) {
	w := newCorrectedWorld(t)
	w.archivedDays(1)
	must.Do(t, w.NoteAbsentFiles(t.Context()))

	dir := t.TempDir()
	must.Do(t, trail.DeliverDue(w.node(dir), t.Context()))
	if r := w.verifyFolder(dir, true); len(r.Findings) > 0 || r.Records != 2+1 {
		t.Errorf("the node's directory: %+v", r)
	}
}

func TestRestoreLacksTheEventsOfAnUndigestedFile(t *testing.T) {
	w := newWorld(t)
	w.keep("Encrypt", nil)
	w.deliver()
	w.keep("Encrypt", nil)
	w.now = w.now.Add(10 * time.Minute)
	w.runOnce()

	w.execute(deleteNewest)
	w.wantFindings(1)
	must.Do(t, w.NoteMissing(t.Context(), w.now))
	w.wantFindings(0)

	w.deliver()
	w.wantFindings(0)
}

func TestBoundaryOfAnEarlierRelease(t *testing.T) {
	w := newCorrectedWorld(t)
	must.Do(t, w.db.Trail().ChangeSettings(t.Context(), nil, func(tx trail.WritableSettings) error {
		return trail.PutSigned(w.Service, t.Context(), tx, boundarySetting, w.completeSince())
	}))
	plain := string(w.setting(boundarySetting))
	w.wantFindings(0)

	older := true
	upgraded := w.serviceWith(func(c *trail.Config) {
		c.OlderNodes = func(context.Context) (bool, error) { return older, nil }
	})
	w.pruneAll(upgraded)
	if now := string(w.setting(boundarySetting)); now != plain {
		t.Errorf("older nodes cannot read the boundary %s", now)
	}

	older = false
	w.limitDays(90)
	w.pruneAll(upgraded)
	w.archivedDays(1)
	w.wantFindings(0)

	w.execute(deleteNewest)
	w.wantFindings(1)
}

func TestDeletedBoundaryIsSignedAgain(t *testing.T) {
	w := newWorld(t)
	w.keep("Encrypt", func(e *audit.Event) { e.Region = "eu-west-1" })
	w.archivedDays(5)
	w.limitDays(2)
	w.pruneAll(w.Service)

	w.execute(fmt.Sprintf(`DELETE FROM setting WHERE name = '%s'`, boundarySetting))
	w.wantFindings(4)

	w.archivedDays(1)
	w.pruneAll(w.Service)
	w.wantFindings(0)
}
