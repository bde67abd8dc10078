package backup

import (
	"fmt"
	"testing"
	"time"
)

func TestChoice(t *testing.T) {
	file := func(id string, day int64, problem string, history ...string) File {
		return File{Path: fmt.Sprint(id, day), Readable: true, Made: time.Unix(day*86400, 0), Problem: problem, id: id, lineage: lineage{History: history}}
	}

	for name, c := range map[string]struct {
		files []File
		want  string // empty if the choice is ambiguous
	}{
		"clock was ahead":       {[]File{file("a", 999, ""), file("b", 2, "", "a")}, "b"},
		"rolled back":           {[]File{file("b", 2, "", "a"), file("c", 3, "", "a")}, ""},
		"newest is incomplete":  {[]File{file("a", 1, ""), file("b", 2, "incomplete", "a")}, ""},
		"older is incomplete":   {[]File{file("a", 1, "incomplete"), file("b", 2, "", "a")}, "b"},
		"only file is renamed":  {[]File{file("a", 1, "renamed")}, ""},
		"older without history": {[]File{file("", 1, ""), file("b", 2, "")}, "b"},
		"newer without history": {[]File{file("", 3, ""), file("b", 2, "")}, ""},
	} {
		var listing Listing
		listing.add(c.files)
		if got, ok := listing.Choice(); got.id != c.want || ok != (c.want != "") {
			t.Errorf("%s: chose %q (%v), want %q", name, got.Path, ok, c.want)
		}
	}
}

func TestNewest(t *testing.T) {
	file := func(id, problem string, history ...string) File {
		return File{Path: id, Series: "s", Readable: true, Problem: problem, id: id, lineage: lineage{History: history}}
	}
	unreadable := File{Path: "x", Problem: "unreadable"}

	for name, c := range map[string]struct {
		files []File
		want  string
	}{
		"several findings": {[]File{file("a", ""), file("c", "failed", "a", "b"), file("b", "failed", "a")}, "c"},
		"diverged":         {[]File{file("b", "", "a"), file("c", "failed", "a")}, ""},
		"unreadable":       {[]File{file("a", "failed"), unreadable}, ""},
	} {
		var listing Listing
		listing.add(c.files)
		if got, ok := listing.Newest(); got.id != c.want || ok != (c.want != "") {
			t.Errorf("%s: chose %q (%v), want %q", name, got.Path, ok, c.want)
		}
	}
}

func TestChoiceAcrossSeries(t *testing.T) {
	file := func(id, series string, continuous int64, history ...string) File {
		known := lineage{History: history, Runs: map[string]int64{"RUN": continuous}}
		return File{Path: id, Series: series, Readable: true, id: id, lineage: known}
	}
	full := file("a", "original", 1)
	later := file("RUN-20000", "original", 20000, "a")
	restored := file("b", "restored", 20000, "RUN-20000")

	for name, c := range map[string]struct {
		files []File
		want  string
	}{
		"continuous":     {[]File{full, file("RUN-1", "original", 1), later}, "RUN-20000"},
		"restored":       {[]File{full, later, restored}, "b"},
		"restored twice": {[]File{full, later, restored, file("c", "third", 20000, "b")}, "c"},
		"rehearsal":      {[]File{full, later, file("b", "rehearsal", 1, "a")}, ""},
		"original lives": {[]File{later, restored, file("RUN-20001", "original", 20001, "a")}, ""},
		"unrelated":      {[]File{full, file("b", "empty", 0)}, ""},
	} {
		var listing Listing
		listing.add(c.files)
		for _, choose := range []func() (File, bool){listing.Choice, listing.Newest} {
			if got, _ := choose(); got.id != c.want {
				t.Errorf("%s: chose %q, want %q", name, got.id, c.want)
			}
		}
	}
}
