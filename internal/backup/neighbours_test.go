package backup

import (
	"os"
	"slices"
	"testing"
	"time"

	"keyward/internal/base/backupfile"
)

func TestLeftBehind(t *testing.T) {
	file := func(id string, keys int, continuous int64, history ...string) File {
		known := lineage{History: history, Runs: map[string]int64{"RUN": continuous}}
		return File{Path: id, Keys: keys, Readable: true, id: id, lineage: known}
	}
	own := file("b", 1, 1, "a")
	own.Path = ownPath

	for name, c := range map[string]struct {
		files           []File
		newer, diverged []string
	}{
		"older, and a copy": {files: []File{file("a", 9, 0), file("b", 1, 1, "a")}},
		"only the newest": {
			files: []File{file("c", 2, 1, "a", "b"), file("RUN-2", 3, 2, "a", "b", "c")},
			newer: []string{"RUN-2"},
		},
		"through a restore": {
			files: []File{file("c", 1, 1, "a", "b"), file("d", 1, 1, "c")},
			newer: []string{"d"},
		},
		"rolled back": {files: []File{file("c", 1, 0, "a")}, diverged: []string{"c"}},
		"concurrent":  {files: []File{file("RUN-1", 1, 1, "a", "b")}},
		"concurrent, with another key": {
			files: []File{file("RUN-1", 2, 1, "a", "b")},
			newer: []string{"RUN-1"},
		},
	} {
		s := survey{own: own}
		s.listing.add(append(c.files, own))

		left := s.leftBehind()
		if !slices.Equal(pathsOf(left.Newer), c.newer) || !slices.Equal(pathsOf(left.Diverged), c.diverged) {
			t.Errorf("%s: got %v and %v", name, pathsOf(left.Newer), pathsOf(left.Diverged))
		}
	}
}

func pathsOf(files []File) (paths []string) {
	for _, file := range files {
		paths = append(paths, file.Path)
	}
	return paths
}

func TestChoiceBesideUnreadableFile(t *testing.T) {
	good := File{
		Path:     "good",
		Series:   "5f0c21ab",
		Made:     time.Date(2026, 11, 4, 9, 0, 0, 0, time.UTC),
		Readable: true,
		id:       "RUN-1",
		lineage:  lineage{History: []string{"a"}},
	}

	for _, c := range []struct {
		name   string
		cause  error
		chosen bool
	}{
		{"keyward-5f0c21ab-20261104T030000Z.kwb", backupfile.ErrDamaged, true},
		{"keyward-5f0c21ab-20261105T030000Z.kwb", backupfile.ErrDamaged, false},
		{"keyward-00000000-20261104T030000Z.kwb", backupfile.ErrDamaged, false},
		{"keyward-5f0c21ab-20261104T030000Z.kwb", os.ErrPermission, false},
	} {
		var listing Listing
		listing.add([]File{good, new(scanner).unreadable(t.Context(), c.name, c.cause)})

		for _, choose := range []func() (File, bool){listing.Choice, listing.Newest} {
			if _, chosen := choose(); chosen != c.chosen {
				t.Errorf("%s, %v: chosen is %v", c.name, c.cause, chosen)
			}
		}
	}
}
