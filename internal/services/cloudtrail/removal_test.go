package cloudtrail_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/audit"
	trail "keyward/internal/services/cloudtrail"
)

// busyDays delivers files on each of n days, in two Regions.
func (w *world) busyDays(n int) {
	w.Helper()
	for range n {
		w.keep("Encrypt", nil)
		w.keep("Encrypt", func(e *audit.Event) { e.Region = "eu-west-1" })
		w.now = w.now.Add(24 * time.Hour)
		w.runOnce()
	}
}

func (w *world) removeOld() {
	w.Helper()
	if err := trail.RemoveOld(w.Service, w.Context()); err != nil {
		w.Fatal(err)
	}
}

// valid checks that Verify finds nothing, and that the directory has as many digests as it should.
func (w *world) valid(digests, removed int) {
	w.Helper()
	r := w.verify(true)
	if len(r.Findings) > 0 || r.Digests != digests || r.Removed.Digests != removed {
		w.Errorf("%d digests, %d removed, want %d and %d: %+v", r.Digests, r.Removed.Digests, digests, removed, r.Findings)
	}
}

// newWorldOf returns a world that keeps the files of the present day and some before.
func newWorldOf(t *testing.T, days int) *world {
	t.Helper()
	w := newWorld(t)
	w.days = days
	w.Service = w.service(w.db.Trail())
	return w
}

func TestOldFilesAreRemoved(t *testing.T) {
	w := newWorldOf(t, 3)
	w.busyDays(4)
	w.removeOld()
	w.valid(8, 0)
	w.busyDays(2)
	w.removeOld()
	w.valid(8, 4)
	if r := w.verify(true).Removed; r.Logs != 4 || !r.Oldest.Equal(time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)) || !r.Newest.Equal(r.Oldest.Add(24*time.Hour)) {
		t.Errorf("%+v", r)
	}
	if files := w.files(); len(files) != 8*3+1 {
		t.Errorf("%d files are left: %v", len(files), files)
	}
	if _, err := os.Stat(filepath.Join(w.trailDir(), "AWSLogs/111122223333/CloudTrail/us-east-1/2026/03/05")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an empty folder is left: %v", err)
	}
}

// TestAKillWhileFilesAreRemoved ends the process after old files were verified, and after some of them were removed.
func TestAKillWhileFilesAreRemoved(t *testing.T) {
	w := newWorldOf(t, 1)
	w.busyDays(4)
	before := w.files()
	if err := trail.MarkOld(w.Service, t.Context()); err != nil {
		t.Fatal(err)
	}
	w.valid(8, 4)
	for _, path := range before[:2] {
		if err := os.Remove(filepath.Join(w.trailDir(), path)); err != nil {
			t.Fatal(err)
		}
	}
	if r := w.verify(true); len(r.Findings) > 0 {
		t.Errorf("half removed: %+v", r.Findings)
	}
	w.open()
	w.removeOld()
	w.valid(4, 4)
}

// TestDamagedFilesAreNotForgotten damages and removes old files. Their digests and log files must stay, and be reported until they are restored.
func TestDamagedFilesAreNotForgotten(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"missing": os.Remove,
		"changed": func(path string) error { return os.WriteFile(path, []byte("x"), 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldOf(t, 1)
			w.busyDays(4)
			files := w.files()
			damaged := []string{
				files[slices.IndexFunc(files, func(p string) bool { return strings.Contains(p, "/CloudTrail/eu-west-1/2026/03/05/") })],
				files[slices.IndexFunc(files, func(p string) bool { return strings.Contains(p, "/CloudTrail-Digest/us-east-1/2026/03/06/") })],
			}
			intact := map[string][]byte{}
			for _, path := range damaged {
				full := filepath.Join(w.trailDir(), path)
				text, err := os.ReadFile(full)
				if err := errors.Join(err, damage(full)); err != nil {
					t.Fatal(err)
				}
				intact[full] = text
			}
			for round := range 2 {
				w.removeOld()
				r := w.verify(true)
				if r.Removed.Digests != 2+2*round || !finds(r, damaged[0]) || !finds(r, damaged[1]) {
					t.Errorf("%d removed, %+v", r.Removed.Digests, r.Findings)
				}
				w.busyDays(1)
			}
			for path, text := range intact {
				replace(t, path, text)
			}
			w.removeOld()
			w.valid(4, 8)
		})
	}
}

// TestAWrongDate delivers files while the machine's date is ten years ahead, and then one year behind. No file may be removed, even if the
// horizon follows that date.
func TestAWrongDate(t *testing.T) {
	w := newWorldOf(t, 4)
	w.busyDays(3)
	right := w.now
	for _, years := range []int{10, -1} {
		w.now = right.AddDate(years, 0, 0)
		w.open()
		w.busyDays(1)
		w.removeOld()
		if r := w.verify(true); r.Removed.Digests != 0 || len(r.Findings) > 0 {
			t.Errorf("%+v", r)
		}
	}
}

// TestNodesRemoveFilesOfTheirOwnFolders lets one node of two remove old files. It must not write them again.
func TestNodesRemoveFilesOfTheirOwnFolders(t *testing.T) {
	w := newWorldOf(t, 1)
	w.busyDays(4)
	folders := []string{t.TempDir(), t.TempDir()}
	for n, steps := range [][]func(*trail.Service, context.Context) error{
		{(*trail.Service).Deliver, trail.RemoveOld, (*trail.Service).Deliver},
		{(*trail.Service).Deliver},
	} {
		node := w.node(folders[n])
		for _, step := range steps {
			if err := step(node, t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for n, want := range []int{4, 8} {
		if r := w.verifyFolder(folders[n], true); r.Digests != want || len(r.Findings) > 0 {
			t.Errorf("folder %d has %d digests, want %d: %+v", n, r.Digests, want, r.Findings)
		}
	}
}

// TestForgedFileInPlaceOfARemovedOne adds a log file with the name of one that was removed. Only its absence may be accepted.
func TestForgedFileInPlaceOfARemovedOne(t *testing.T) {
	w := newWorldOf(t, 1)
	w.busyDays(3)
	files := w.files()
	forged := files[slices.IndexFunc(files, func(p string) bool { return strings.Contains(p, "/CloudTrail/eu-west-1/2026/03/05/") })]
	w.removeOld()
	w.valid(4, 2)
	name := filepath.Join(w.trailDir(), forged)
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if r := w.verify(true); !finds(r, forged) {
		t.Errorf("%+v", r.Findings)
	}
}

// TestForgedRemoval replaces the record of removed files.
func TestForgedRemoval(t *testing.T) {
	w := newWorldOf(t, 1)
	w.busyDays(4)
	w.removeOld()
	record := filepath.Join(w.trailDir(), "removed.json")
	text, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}
	replace(t, record, []byte(strings.Replace(string(text), `"digests":4`, `"digests":5`, 1)))
	if r := w.verify(true); !finds(r, "removed.json") || len(r.Findings) < 5 {
		t.Errorf("%+v", r.Findings)
	}
	if err := trail.RemoveOld(w.Service, t.Context()); err == nil || !strings.Contains(err.Error(), "changed") {
		t.Errorf("files are removed after the record was changed: %v", err)
	}
}
