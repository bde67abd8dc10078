package cloudtrail_test

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	trail "keyward/internal/services/cloudtrail"
)

// ownRegion makes the Region of home the installation's own.
func (w *world) ownRegion() {
	w.Helper()
	if err := w.db.Trail().PutSetting(w.Context(), regionSetting, []byte(home.Region)); err != nil {
		w.Fatal(err)
	}
}

// idle runs the background work every five minutes for d.
func (w *world) idle(d time.Duration) {
	w.Helper()
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(5 * time.Minute)
		w.runOnce()
	}
}

// wantDigests checks the number of a scope's digest files, and that the trail is valid with and without the database.
func (w *world) wantDigests(when string, scope arn.Scope, want int) {
	w.Helper()
	got := 0
	for _, path := range w.files() {
		if strings.Contains(path, scope.Account+"/CloudTrail-Digest/"+scope.Region) && strings.HasSuffix(path, ".gz") {
			got++
		}
	}
	if got != want {
		w.Errorf("%s: %v has %d digests, want %d", when, scope, got, want)
	}
	if findings := append(w.verify(true).Findings, w.verify(false).Findings...); len(findings) > 0 {
		w.Errorf("%s: %+v", when, findings)
	}
}

func TestOwnRegionHasADigestEveryHour(t *testing.T) {
	w := newWorld(t)
	w.ownRegion()
	second, foreign := arn.Scope{Account: "444455556666", Region: home.Region}, arn.Scope{Account: "777788889999", Region: "eu-west-1"}
	for _, scope := range []arn.Scope{home, second, foreign} {
		w.keep("Encrypt", func(e *audit.Event) { e.Caller.Account, e.Region = scope.Account, scope.Region })
	}
	w.idle(3*time.Hour + 55*time.Minute)
	w.wantDigests("in the fourth hour", home, 3)
	w.wantDigests("in the fourth hour", second, 3)
	w.wantDigests("in the fourth hour", foreign, 1)
	w.wantDigests("without any event", arn.Scope{Account: foreign.Account, Region: home.Region}, 0)

	w.now = w.now.Add(48 * time.Hour)
	w.open()
	w.deliver()
	w.wantDigests("after a delivery on demand", home, 3)
	w.idle(time.Hour)
	w.wantDigests("after a stop of two days", home, 4)

	w.keep("Encrypt", nil)
	w.idle(time.Hour)
	w.wantDigests("after an hour with an event", home, 5)

	w.now = w.now.AddDate(-1, 0, 0)
	w.open()
	w.idle(2 * time.Hour)
	w.wantDigests("while the clock is behind the last digest", home, 5)
}

// TestNodesShareEmptyDigests checks that each hour has one digest, whichever node writes it, and that all nodes have a copy.
func TestNodesShareEmptyDigests(t *testing.T) {
	w := newWorldWithoutKey(t)
	w.ownRegion()
	w.deliveries(1)
	dirs := []string{t.TempDir(), t.TempDir()}
	nodes := []*trail.Service{w.node(dirs[0]), w.node(dirs[1])}
	for hour := range 4 {
		w.now = w.now.Add(time.Hour)
		for _, n := range []int{hour % 2, 1 - hour%2} {
			if err := trail.DeliverDue(nodes[n], t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for n, dir := range dirs {
		if r := w.verifyFolder(dir, true); r.Digests != 5 || len(r.Findings) > 0 {
			t.Errorf("node %d has %d digests, want 5: %+v", n, r.Digests, r.Findings)
		}
	}
}

func TestEmptyDigestsAreRemoved(t *testing.T) {
	w := newWorldOf(t, 1)
	w.ownRegion()
	w.keep("Encrypt", nil)
	for range 5 {
		w.now = w.now.Add(24 * time.Hour)
		w.runOnce()
	}
	w.removeOld()
	w.valid(2, 3)
}
