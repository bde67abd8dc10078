package cloudtrail_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"

	"keyward/internal/api/audit"
	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

const (
	day             = 24 * time.Hour
	boundarySetting = "trail expired before"
)

func (w *world) limitDays(days int) {
	w.Helper()
	must.Do(w, w.ChangeLimits(w.Context(), nil, func(l *trail.Limits) { l.Days = days }))
}

// archivedDays adds an event on each of n days, with its file and digest.
func (w *world) archivedDays(n int) {
	w.Helper()
	for range n {
		w.keep("Encrypt", nil)
		w.deliver()
		w.now = w.now.Add(day)
	}
}

func (w *world) pruneAll(s *trail.Service) {
	w.Helper()
	for must.Get(trail.Prune(s, w.Context())) {
	}
}

func (w *world) wantSegments(want int) {
	w.Helper()
	if got := w.count(`SELECT count(*) FROM trail_segment`); got != want {
		w.Errorf("the database has %d segments, want %d", got, want)
	}
}

func (w *world) wantFindings(want int) {
	w.Helper()
	if got := w.verify(true).Findings; len(got) != want {
		w.Errorf("want %d findings, got %+v", want, got)
	}
}

func (w *world) setting(name string) []byte { return must.Get(w.db.Setting(w.Context(), name)) }

func (w *world) putSetting(name string, value []byte) {
	must.Do(w, w.db.PutSetting(w.Context(), name, value))
}

func (w *world) completeSince() time.Time { return must.Get(w.CompleteSince(w.Context())) }

// newShortWorld has ten days of files, and the events of the last three.
func newShortWorld(t *testing.T) *world {
	w := newWorld(t)
	w.archivedDays(10)
	w.limitDays(3)
	w.pruneAll(w.Service)
	w.wantSegments(3)
	return w
}

func TestEventsLeaveTheDatabaseButNotTheFiles(t *testing.T) {
	w := newShortWorld(t)

	if r := w.verify(true); len(r.Findings) > 0 || r.Records != 10 || !r.RemovedBefore.IsZero() {
		t.Errorf("after pruning: %+v", r)
	}

	lastGone, firstKept := w.now.Add(-4*day), w.now.Add(-3*day)
	if since := w.completeSince(); !since.After(lastGone) || since.After(firstKept) {
		t.Errorf("the history claims to be complete since %v", since)
	}

	want := slices.Clone(w.kept[7:])
	slices.Reverse(want)
	if got := w.all(cloudtrail.LookupEventsInput{}); !slices.Equal(got, want) {
		t.Errorf("a lookup finds %v, want %v", got, want)
	}
}

func TestSweepFollowsTheBoundary(t *testing.T) {
	w := newWorld(t)
	w.archivedDays(10)
	w.limitDays(3)

	s := w.serviceWith(func(c *trail.Config) { c.DeferIndexing = true })
	w.pruneAll(s)
	must.Do(t, trail.Sweep(s, t.Context()))

	// The boundary's own day is not complete yet.
	if days := w.count(`SELECT count(DISTINCT last_ms / 86400000) FROM trail_term`); days != 4 {
		t.Errorf("the index has %d days", days)
	}
	if got := w.all(cloudtrail.LookupEventsInput{}); len(got) != 3 {
		t.Errorf("a lookup finds %v", got)
	}
}

// serviceWith returns another process with the world's directory.
func (w *world) serviceWith(change func(*trail.Config)) *trail.Service {
	config := trail.Config{
		Store: w.db.Trail(), Sealer: w.root, Dir: w.trailDir(), Bucket: "trail",
		Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
	}
	change(&config)
	return trail.New(config)
}

func TestOnlyArchivedEventsLeaveEarly(t *testing.T) {
	const firstLog = `(SELECT min(seq) FROM trail_file)`

	for name, change := range map[string]string{
		"no file":          `UPDATE trail_segment SET file = 0`,
		"unwritten file":   `UPDATE trail_file SET written = 0 WHERE kind = 'log'`,
		"no digest":        `UPDATE trail_file SET digest = 0`,
		"unwritten digest": `UPDATE trail_file SET written = 0 WHERE kind = 'digest'`,
		"newer events":     `UPDATE trail_file SET newest_ms = newest_ms + 9 * 86400000 WHERE seq = ` + firstLog,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.archivedDays(1)
			w.now = w.now.Add(9 * day)
			w.execute(change)

			w.limitDays(2)
			w.pruneAll(w.Service)
			w.wantSegments(1)
		})
	}
}

func TestEventsWithoutLogFiles(t *testing.T) {
	w := newWorld(t)
	withoutDir := w.serviceWith(func(c *trail.Config) { c.Dir = "" })
	ageOneEvent := func() {
		w.keep("Encrypt", nil)
		must.Do(t, w.CatchUp(t.Context()))
		w.now = w.now.Add(3 * day)
		w.pruneAll(withoutDir)
	}

	w.limitDays(2)
	ageOneEvent()
	w.wantSegments(1)

	must.Do(t, w.ChangeLimits(t.Context(), nil, func(l *trail.Limits) { l.Unfiled = w.now }))
	ageOneEvent()
	w.wantSegments(0)

	// A node with a directory has come and gone. The events wait for its return.
	w.archivedDays(1)
	ageOneEvent()
	w.wantSegments(2)
}

func TestRaisingTheLimitRaisesNoAlarm(t *testing.T) {
	w := newShortWorld(t)
	since := w.completeSince()

	w.limitDays(90)
	w.archivedDays(2)
	w.pruneAll(w.Service)
	w.wantSegments(5)
	w.wantFindings(0)
	if now := w.completeSince(); !now.Equal(since) {
		t.Errorf("the history began at %v, and now claims %v", since, now)
	}

	var log bytes.Buffer
	returning := w.serviceWith(func(c *trail.Config) {
		c.Dir, c.Shared, c.Log = t.TempDir(), true, slog.New(slog.NewTextHandler(&log, nil))
	})
	must.Do(t, returning.Deliver(t.Context()))
	if text := log.String(); strings.Contains(text, "ERROR") || strings.Count(text, "WARN") != 1 {
		t.Errorf("a node without the old files must say so once:\n%s", text)
	}
}

// TestRewriteAfterUnevenPruning has a Region whose digest was late, so that its older event stayed.
func TestRewriteAfterUnevenPruning(t *testing.T) {
	w := newWorld(t)
	w.keep("Encrypt", func(e *audit.Event) { e.Region = "eu-west-1" })
	w.deliver()
	w.now = w.now.Add(day)

	w.keep("Encrypt", nil)
	must.Do(t, w.CatchUp(t.Context()))
	w.archivedDays(10)
	w.limitDays(3)

	w.execute(`UPDATE trail_file SET written = 0 WHERE kind = 'digest' AND region = 'eu-west-1'`)
	w.pruneAll(w.Service)
	w.execute(`UPDATE trail_file SET written = 1`)
	w.limitDays(90)

	must.Do(t, os.RemoveAll(w.trailDir()))
	if missing, err := w.Rewrite(t.Context()); missing > 0 || err != nil {
		t.Errorf("a restore misses %d files: %v", missing, err)
	}
	w.wantFindings(0)
}

func TestNodeCopiesFilesBeforeItPrunes(t *testing.T) {
	w := newWorld(t)
	w.archivedDays(5)
	w.limitDays(2)

	dir := t.TempDir()
	node := w.node(dir)
	w.pruneAll(node)
	w.wantSegments(5)

	must.Do(t, trail.DeliverDue(node, t.Context()))
	w.pruneAll(node)
	w.wantSegments(2)
	if r := w.verifyFolder(dir, true); len(r.Findings) > 0 || r.Records != 5 {
		t.Errorf("the node's directory: %+v", r)
	}
}

func TestTheDatabaseCannotShortenTheHistory(t *testing.T) {
	for name, forge := range map[string]func(w *world, short, long []byte) []byte{
		"edited": func(_ *world, _, long []byte) []byte {
			return bytes.Replace(long, []byte(`"days":30`), []byte(`"days":2`), 1)
		},
		"replayed": func(_ *world, short, _ []byte) []byte { return short },
		"replayed before a restart": func(w *world, short, _ []byte) []byte {
			w.Service = w.service(w.db.Trail())
			return short
		},
		"signed by a replaced key": func(w *world, _, _ []byte) []byte {
			w.limitDays(2)
			stolen := w.setting(trail.LimitsSetting)
			w.replaceKey()
			return stolen
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.limitDays(2)
			short := w.setting(trail.LimitsSetting)
			w.pruneAll(w.Service)
			w.limitDays(30)
			w.archivedDays(5)

			w.putSetting(trail.LimitsSetting, forge(w, short, w.setting(trail.LimitsSetting)))
			w.pruneAll(w.Service)
			w.wantSegments(5)
			if _, err := w.Limits(t.Context()); !errors.Is(err, trail.ErrUntrustedLimits) {
				t.Errorf("reading the limits: %v", err)
			}

			w.limitDays(2) // the repair
			w.pruneAll(w.Service)
			w.wantSegments(2)
			w.wantFindings(0)
		})
	}
}

func TestOtherNodesRememberARaisedLimit(t *testing.T) {
	w := newWorld(t)
	w.limitDays(2)
	short := w.setting(trail.LimitsSetting)
	w.limitDays(90)
	w.archivedDays(5)

	node := w.node(t.TempDir())
	must.Do(t, node.Deliver(t.Context()))
	w.pruneAll(node)

	w.putSetting(trail.LimitsSetting, short)
	w.pruneAll(node)
	w.wantSegments(5)
}

func TestTheBoundaryHidesNoDeletedEvent(t *testing.T) {
	const (
		file       = `(SELECT min(file) FROM trail_segment)`
		deletion   = `DELETE FROM trail_segment WHERE file = ` + file
		backdating = `UPDATE trail_file SET oldest_ms = 1, newest_ms = 1 WHERE seq = ` + file
	)

	for name, c := range map[string]struct {
		attack   func(w *world)
		findings int
	}{
		"deleted":   {func(w *world) { w.execute(deletion) }, 1},
		"backdated": {func(w *world) { w.execute(backdating + ";" + deletion) }, 1},
		"backdated for pruning": {func(w *world) {
			w.execute(backdating + `; UPDATE trail_segment SET last_ms = 1e12 WHERE file = ` + file)
			w.pruneAll(w.Service)
		}, 1},
		"without its file's row": {func(w *world) {
			w.execute(`DELETE FROM trail_file WHERE seq = ` + file + ";" + deletion)
		}, 1},
		"with a forged boundary": {func(w *world) {
			w.putSetting(boundarySetting, bytes.Replace(w.setting(boundarySetting), []byte(`"2026-`), []byte(`"2027-`), 1))
			w.execute(deletion)
		}, 1 + 8},
	} {
		t.Run(name, func(t *testing.T) {
			w := newShortWorld(t)
			c.attack(w)
			w.wantFindings(c.findings)
		})
	}
}

func TestShortHistoryWithoutItsBoundary(t *testing.T) {
	w := newShortWorld(t)
	w.execute(`DELETE FROM setting WHERE name = '` + boundarySetting + `'`)

	if since := w.completeSince(); since.Before(w.now.Add(-4 * day)) {
		t.Errorf("the history claims to be complete since %v", since)
	}
}

func TestExpiredFilesAreStillVerified(t *testing.T) {
	w := newShortWorld(t)
	logs := slices.DeleteFunc(w.files(), func(path string) bool { return !strings.Contains(path, "/CloudTrail/") })

	must.Do(t, os.Remove(w.trailDir()+"/"+logs[0]))
	w.wantFindings(1)
}

func TestASignedValueFitsNoOtherSetting(t *testing.T) {
	w := newShortWorld(t)
	must.Do(t, w.db.Trail().ChangeSettings(t.Context(), nil, func(tx trail.WritableSettings) error {
		return trail.PutSigned(w.Service, t.Context(), tx, "another setting", w.now)
	}))

	w.putSetting(boundarySetting, w.setting("another setting"))
	if r := w.verify(true); !r.ExpiredBefore.IsZero() {
		t.Errorf("the boundary is %v", r.ExpiredBefore)
	}
}

func TestTheBoundaryOnlyMovesForwards(t *testing.T) {
	w := newShortWorld(t)
	since := w.completeSince()

	must.Do(t, w.NoteMissing(t.Context(), since.Add(-2*day)))
	if now := w.completeSince(); !now.Equal(since) {
		t.Errorf("the history began at %v, and now claims %v", since, now)
	}
}

func TestLimitsSurviveAKeyReplacement(t *testing.T) {
	w := newShortWorld(t)
	w.replaceKey()
	w.wantFindings(0)

	w.archivedDays(2)
	w.pruneAll(w.Service)
	w.wantSegments(3)
	w.wantFindings(0)
}

func TestAWrongDateAndTheBoundary(t *testing.T) {
	w := newWorld(t)
	w.archivedDays(2)
	w.limitDays(3)

	today := w.now
	w.now, w.horizon = today.Add(60*day), today
	w.pruneAll(w.Service)
	w.wantSegments(2)

	w.horizon = time.Time{} // nobody has noticed it for a day
	w.pruneAll(w.Service)
	w.wantSegments(0)

	w.now = today
	if since := w.completeSince(); since.After(today) {
		t.Errorf("the boundary is in the future: %v", since)
	}
}

// racingStore runs a competitor before the next transaction on settings.
type racingStore struct {
	trail.Store
	competitor func()
}

func (s *racingStore) ChangeSettings(ctx context.Context, e *audit.Event, change func(trail.WritableSettings) error) error {
	if run := s.competitor; run != nil {
		s.competitor = nil
		run()
	}
	return s.Store.ChangeSettings(ctx, e, change)
}

func TestLimitRaisedWhileTheBoundaryMoves(t *testing.T) {
	w := newWorld(t)
	w.archivedDays(5)
	w.limitDays(2)

	w.pruneAll(w.service(&racingStore{w.db.Trail(), func() { w.limitDays(90) }}))
	if since := w.completeSince(); !since.Equal(w.now.Add(-trail.Retention)) {
		t.Errorf("the boundary has moved to %v", since)
	}
}

func TestDailyVolume(t *testing.T) {
	w := newWorld(t)
	for n := range 6 { // two events an hour, for three hours
		w.keep("Encrypt", func(e *audit.Event) { e.Request.Add("keyId", fmt.Sprint(n)) })
		must.Do(t, w.CatchUp(t.Context()))
		w.now = w.now.Add(30 * time.Minute)
	}
	if v := must.Get(w.DailyVolume(t.Context())); v.Events != 48 || v.Compressed == 0 {
		t.Errorf("after three hours: %+v", v)
	}

	w.now = w.now.Add(day - 45*time.Minute)
	if v := must.Get(w.DailyVolume(t.Context())); v.Events != 1 {
		t.Errorf("on the next day: %+v", v)
	}
}
