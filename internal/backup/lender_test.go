package backup

import (
	"io/fs"
	"slices"
	"testing"
	"time"

	"keyward/internal/diagnosis"
)

func TestWhatAContinuousBackupMayOmit(t *testing.T) {
	// Each case changes a destination whose only full backup lends "old", as the job has seen.
	type world struct {
		*scenario
		lender *lender
		first  string
	}
	addFull := func(w world, lends string, checked bool, gaps ...Gap) string {
		path := w.full(gaps...)
		w.files[path].record.ClusterBackups = []string{lends}

		stored := diagnosis.StoredFile{Path: path, Size: w.files[path].stamp.size}
		w.lender.last = diagnosis.LastFile{File: stored, Checked: checked}
		return path
	}

	for name, c := range map[string]struct {
		change func(w world)
		want   string
	}{
		"an unchanged file is not read again": {want: "old", change: func(w world) {
			w.fail("record", "", fs.ErrPermission)
		}},
		"it is deleted":   {change: func(w world) { delete(w.files, w.first) }},
		"it is truncated": {change: func(w world) { w.truncate(w.first) }},
		"it is overwritten with the same size": {change: func(w world) {
			w.files[w.first].corrupted = true
			w.files[w.first].stamp.modified++
		}},

		"a newer one":      {want: "new", change: func(w world) { addFull(w, "new", false) }},
		"it is incomplete": {change: func(w world) { addFull(w, "new", false, oneGap) }},
		"it is corrupted":  {change: func(w world) { w.files[addFull(w, "new", false)].corrupted = true }},
		"it is gone again": {want: "old", change: func(w world) { delete(w.files, addFull(w, "new", true)) }},
		"its clock was behind": {want: "new", change: func(w world) {
			w.now = w.now.Add(-time.Hour)
			addFull(w, "new", false)
		}},
		"--check has just read it": {want: "new", change: func(w world) {
			w.fail("download", addFull(w, "new", true), fs.ErrPermission)
		}},
		"the check was before the job began": {change: func(w world) {
			w.files[addFull(w, "new", true)].corrupted = true
			*w.lender = lender{last: w.lender.last}
		}},
		"a failed read is repeated": {want: "new", change: func(w world) {
			w.fail("record", addFull(w, "new", false), fs.ErrPermission)
			w.lender.find(t.Context(), w.memoryStore, modelDir)
			w.before = nil
		}},

		"the last one went elsewhere": {want: "old", change: func(w world) {
			path := addFull(w, "new", true)
			w.lender.last.File.Path = "/elsewhere" + path
			w.files["/elsewhere"+path] = w.files[path]

			delete(w.files, path)
			w.files[modelDir+"/keyward-00000000-20990101T000000Z.kwb"] = &memoryFile{}
		}},
	} {
		w := world{scenario: newScenario(t, 0), lender: new(lender)}
		w.first = addFull(w, "old", true)
		w.lender.find(t.Context(), w.memoryStore, modelDir)

		c.change(w)
		got := w.lender.find(t.Context(), w.memoryStore, modelDir)
		if c.want == "" && got != nil || c.want != "" && !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: omits %q, want %q", name, got, c.want)
		}
	}
}

func TestWhatARestoreBorrowsFrom(t *testing.T) {
	made := time.Date(2027, 1, 8, 3, 0, 0, 0, time.UTC)
	file := func(id string) File { return File{Path: id + fileSuffix, id: id, Made: made} }

	withoutEvents := file("c")
	withoutEvents.eventsSince = made
	renamed := file("d")
	renamed.Path = "d.saved"

	// The installation was restored from RUN-1, and "later" was written after the continuous backup.
	own := lineage{History: []string{"RUN-1", "a", "b", "c", "d"}}
	a := archive{record: record{Lineage: &own}, neighbours: &survey{own: File{lineage: own}}}
	a.neighbours.files = []File{file("later"), file("a"), withoutEvents, renamed, file("b"), file("RUN-1")}

	if got, want := a.fullAncestors(), []string{"b.kwb", "a.kwb", "c.kwb"}; !slices.Equal(got, want) {
		t.Errorf("events come from %v, want %v", got, want)
	}

	want := []string{"d.saved", "c.kwb", "b.kwb", "a.kwb", "RUN-1.kwb", "later.kwb"}
	if got := pathsOf(a.lenders()); !slices.Equal(got, want) {
		t.Errorf("cluster backups come from %v, want %v", got, want)
	}
}
