package cloudtrail_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

// exporter is a reader with a name.
type exporter struct {
	*reader
	name string
}

// export returns an exporter that has read all events.
func (w *world) export(name string) exporter {
	e := exporter{w.follow(&time.Time{}), name}
	e.catchUp()
	e.ids = nil
	return e
}

// catchUp reads until it has confirmed all events.
func (e exporter) catchUp() {
	for {
		page := must.Get(e.w.Continue(e.w.Context(), e.position))
		must.Do(e.w, e.w.NoteExporter(e.w.Context(), trail.Exporter{Name: e.name, Progress: page.Start}))

		if e.take(page, nil); len(page.Records) == 0 {
			return
		}
	}
}

// newUnfiledWorld writes no log files, and keeps events for two days.
func newUnfiledWorld(t *testing.T) *world {
	w := newWorld(t)
	must.Do(t, w.ChangeLimits(t.Context(), nil, func(l *trail.Limits) {
		l.Days = 2
		l.Unfiled = w.now
	}))

	w.unfiledDays(1)
	return w
}

// unfiledDays adds an event on each of n days. Then a new process without log files prunes.
func (w *world) unfiledDays(n int) {
	for range n {
		w.packEach(home.Region)
		w.now = w.now.Add(day)
	}

	w.Service = w.serviceWith(func(c *trail.Config) { c.Dir = "" })
	w.pruneAll(w.Service)
}

func TestEventsWaitForEveryExporter(t *testing.T) {
	w := newUnfiledWorld(t)
	quick, slow := w.export("quick"), w.export("slow")

	w.unfiledDays(6)
	quick.catchUp()
	w.unfiledDays(0)
	w.wantSegments(1 + 6)
	if since := w.completeSince(); since.After(w.now.Add(-6 * day)) {
		t.Errorf("the history claims to begin at %v", since)
	}

	slow.catchUp()
	slow.expect(w.kept[1:])
	w.unfiledDays(0)
	w.wantSegments(2)
}

func TestEventsWaitForAtMost90Days(t *testing.T) {
	w := newUnfiledWorld(t)
	w.export("stopped")

	w.unfiledDays(3)
	w.now = w.now.Add(trail.Retention - day)
	w.unfiledDays(0)
	w.wantSegments(1)
}

func TestUnreadEventWithAnOldDate(t *testing.T) {
	w := newUnfiledWorld(t)
	e := w.export("siem")

	w.now = w.now.Add(-10 * day)
	w.packEach(home.Region)
	w.now = w.now.Add(10 * day)

	w.unfiledDays(0)
	e.expect(w.kept[1:])
}

func TestUnreadEventWithAnOldNumber(t *testing.T) {
	w := newUnfiledWorld(t)
	beforeRestore := trail.Progress{Part: 1000, Time: w.now}
	must.Do(t, w.NoteExporter(t.Context(), trail.Exporter{Name: "siem", Progress: beforeRestore}))

	w.unfiledDays(5)
	w.wantSegments(5)
}

func TestExporterThatStartsAgain(t *testing.T) {
	w := newUnfiledWorld(t)
	w.unfiledDays(1)
	w.export("siem")

	first := must.Get(w.Begin(t.Context(), &time.Time{}))
	must.Do(t, w.NoteExporter(t.Context(), trail.Exporter{Name: "siem", Progress: first.Start}))
	w.unfiledDays(5)
	w.wantSegments(2 + 5)
}

func TestForgottenExporter(t *testing.T) {
	w := newUnfiledWorld(t)
	w.export("retired")
	w.unfiledDays(5)

	if err := w.ForgetExporter(t.Context(), nil, "another"); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("forgetting an unknown exporter: %v", err)
	}

	must.Do(t, w.ForgetExporter(t.Context(), nil, "retired"))
	w.unfiledDays(0)
	w.wantSegments(2)
}

func TestCorruptedExportersKeepAllEvents(t *testing.T) {
	w := newUnfiledWorld(t)
	w.putSetting(trail.ExportersSetting, []byte("corrupted"))
	w.now = w.now.Add(5 * day)

	_, _ = trail.Prune(w.Service, t.Context()) // the first round would move the boundary
	_, _ = trail.Prune(w.Service, t.Context())
	w.wantSegments(1)
}

func TestLogFilesRelieveTheDatabase(t *testing.T) {
	for fileDays, segments := range map[int]int{0: 3, 4: 3, 3: 6, 1: 6} {
		t.Run(fmt.Sprint(fileDays), func(t *testing.T) {
			w := newWorld(t)
			w.limitDays(3)
			w.archivedDays(1)
			w.export("stopped")
			w.archivedDays(5)

			w.pruneAll(w.serviceWith(func(c *trail.Config) { c.Days = fileDays }))
			w.wantSegments(segments)
			w.wantFindings(0)
		})
	}
}

func TestListOfExportersIsBounded(t *testing.T) {
	w := newUnfiledWorld(t)
	for n := range 110 {
		e := trail.Exporter{Name: fmt.Sprintf("%03d", n), Progress: trail.Progress{Part: int64(n), Time: w.now}}
		must.Do(t, w.NoteExporter(t.Context(), e))
	}

	if all := must.Get(w.Exporters(t.Context())); len(all) != 100 || all[0].Part != 0 || all[99].Part != 109 {
		t.Errorf("got %+v", all)
	}
}
