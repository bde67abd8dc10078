package backup

import (
	"testing"
	"time"
)

func TestChoice(t *testing.T) {
	file := func(id string, day int64, problem string, history ...string) File {
		return File{Path: id, Made: time.Unix(day*86400, 0), Problem: problem, id: id, history: history}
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
		if got, ok := listing.Choice(); got.Path != c.want || ok != (c.want != "") {
			t.Errorf("%s: chose %q (%v), want %q", name, got.Path, ok, c.want)
		}
	}
}

func TestNewest(t *testing.T) {
	file := func(id, problem string, history ...string) File {
		return File{Path: id, Series: "s", Readable: true, Problem: problem, id: id, history: history}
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
		if got, ok := listing.Newest(); got.Path != c.want || ok != (c.want != "") {
			t.Errorf("%s: chose %q (%v), want %q", name, got.Path, ok, c.want)
		}
	}
}
