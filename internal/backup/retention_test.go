package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRetention(t *testing.T) {
	noon := time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)

	// Each full backup has begun after the continuous one with this number.
	fullAfter := func(numbers ...int64) (full []lineage) {
		for _, n := range numbers {
			full = append(full, lineage{Runs: map[string]int64{"RUN": n}})
		}
		return full
	}

	// want has a character for each file: k for keepFile, r for removeIfRedundant, x for removeFile,
	// and a dot without a decision. The last file has just been written.
	for name, c := range map[string]struct {
		minutes []int // after noon; the files are numbered from 1
		keep    int
		full    []lineage
		unsound int // a file's number
		foreign int
		want    string
	}{
		"the newest three":          {minutes: []int{1, 2, 3}, want: "kkk"},
		"the first file of the job": {minutes: []int{1, 2, 3, 4, 5, 6}, want: "krrkkk"},
		"the state at each mark": {
			minutes: []int{-250, -241, -239, -61, -59, -16, -14, -1, 1, 2, 3, 4},
			want:    "rkrkrkrkrkkk",
		},
		"a quiet week":        {minutes: []int{-20000, -10000, 1, 2, 3, 4}, want: "rkrkkk"},
		"unsound at the mark": {minutes: []int{-999, -998, -997, 1, 2, 3}, unsound: 3, want: "rkrkkk"},
		"unsound first file":  {minutes: []int{1, 2, 3, 4, 5, 6}, unsound: 1, want: "rkrkkk"},

		"expired": {
			minutes: []int{1, 2, 3, 4, 5, 6, 7}, keep: 2, full: fullAfter(4, 2), want: "kxrrkkk",
		},
		"too few full backups": {
			minutes: []int{1, 2, 3, 4, 5}, keep: 2, full: fullAfter(4), want: "krkkk",
		},
		"without --keep": {
			minutes: []int{1, 2, 3, 4, 5}, full: fullAfter(4), want: "krkkk",
		},
		"a full backup of 0.7.0": {
			minutes: []int{1, 2, 3, 4, 5}, keep: 1, full: []lineage{{}}, want: "krkkk",
		},
		"recent files never expire": {
			minutes: []int{1, 2, 3, 4, 5}, keep: 1, full: fullAfter(5), want: "kxkkk",
		},

		"another copy's file": {minutes: []int{1, 2, 3, 4, 5, 6}, foreign: 4, want: "krk.kk"},
		"the clock was ahead": {minutes: []int{1, 2, 900, 901, 3, 4, 5}, want: "kr..kkk"},
		"ahead and expired": {
			minutes: []int{900, 901, 902, 903, 904, 1}, keep: 1, full: fullAfter(5), want: "xx...k",
		},
	} {
		r := retention{keep: c.keep, full: c.full}
		var paths []string

		for n, minute := range c.minutes {
			id := sequence{"RUN", int64(n + 1)}
			r.lineage = lineage{Runs: map[string]int64{"RUN": id.number}}
			if n+1 == c.foreign {
				id.run = "COPY"
			}

			r.now = noon.Add(time.Duration(minute) * time.Minute)
			r.newest = fmt.Sprintf("keyward-a-%s-%v.kwb", r.now.Format(timeLayout), id)
			paths = append(paths, r.newest)
		}

		got := []byte(strings.Repeat(".", len(paths)))
		isSound := func(path string) bool { return slices.Index(paths, path)+1 != c.unsound }
		for _, d := range r.apply(paths, isSound) {
			got[slices.Index(paths, d.path)] = "krx"[d.verdict]
		}

		if string(got) != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// materialOf has a piece of key material for each character.
func materialOf(names string) materialSet {
	set := make(materialSet)
	for _, name := range names {
		set.add(string(name))
	}
	return set
}

func TestIsRedundant(t *testing.T) {
	retained := make(copies)
	retained.add("newest", materialOf("ab"))
	retained.add("older", materialOf("bc"))

	for material, want := range map[string]bool{"": true, "a": true, "abc": true, "d": false, "abcd": false} {
		if got := retained.isRedundant(materialOf(material)); got != want {
			t.Errorf("a file with %q is redundant: %t", material, got)
		}
	}
}
