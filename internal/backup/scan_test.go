package backup

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest/must"
)

func TestWhichFileADirectoryRestores(t *testing.T) {
	t.Parallel()
	s := startSite(t)

	// This makes the keys' section long enough to be corrupted far behind its header.
	padding := make([]byte, 2<<20)
	_, _ = rand.Read(padding) // it never fails
	writeFile(t, s.path(filepath.Join(savedDirs[0], "padding")), string(padding))

	first := s.backUp()
	job := s.newJob()
	older := job.save()
	second := s.backUp()
	newest := job.save()
	foreign := startSite(t).backUp()

	for name, c := range map[string]struct {
		change func(at func(path string) string)
		want   string // empty if the operator must choose
	}{
		"all files":             {want: newest, change: func(func(string) string) {}},
		"without the newest":    {want: second, change: func(at func(string) string) { must.Do(t, os.Remove(at(newest))) }},
		"the newest is damaged": {change: func(at func(string) string) { flipByte(t, at(newest), len(padding)) }},
		"an old one is damaged": {want: newest, change: func(at func(string) string) {
			writeFile(t, at(older), "")
			writeFile(t, at(first), "")
		}},
		"the newest is renamed": {change: func(at func(string) string) {
			must.Do(t, os.Rename(at(newest), at(s.to+"/saved.kwb")))
		}},
		"a renamed copy": {want: newest, change: func(at func(string) string) {
			copyFile(t, newest, at(s.to+"/saved.kwb"))
		}},
		"the newest has failed its verification, and still does": {change: func(at func(string) string) {
			must.Do(t, os.Rename(flipByte(t, at(newest), -1), at(newest+failure)))
		}},
		"the newest has failed its verification, but is faithful": {
			want:   newest + failure,
			change: func(at func(string) string) { must.Do(t, os.Rename(at(newest), at(newest+failure))) },
		},
		"another installation's backup": {change: func(at func(string) string) {
			copyFile(t, foreign, at(s.to+"/"+filepath.Base(foreign)))
		}},
		"files that are no candidates": {want: newest, change: func(at func(string) string) {
			writeFile(t, at(s.to+"/README"), "text")
			copyFile(t, foreign, at(s.to+"/.keyward-unfinished"))
			copyFile(t, foreign, at(s.to+"/"+ReplacedName(time.Now())))
		}},
	} {
		dir := t.TempDir()
		at := func(path string) string { return strings.Replace(path, s.to, dir, 1) }
		must.Do(t, os.CopyFS(dir, os.DirFS(s.to)))
		c.change(at)

		listing := must.Value(ListDirectory(t.Context(), s.restoration(dir)))(t)
		if got, _ := listing.Choice(); got.Path != at(c.want) {
			t.Errorf("%s: chose %q among %v", name, got.Path, pathsOf(listing.Candidates))
		}
	}

	for dir, want := range map[string]error{
		t.TempDir():           ErrNoBackups,
		s.to + "/missing":     ErrNotListed,
		filepath.Dir(foreign): rootkey.ErrWrongSeal,
	} {
		if _, err := ListDirectory(t.Context(), s.restoration(dir)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
