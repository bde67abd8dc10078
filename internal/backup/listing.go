package backup

import (
	"slices"
	"time"
)

// File describes a file in a directory of backups. Except for Path, it comes from the file's
// authenticated content.
type File struct {
	Path string
	// Series identifies the installation that wrote the file. Each restore begins another series.
	Series string
	Made   time.Time // by the clock of that installation, which may have been wrong
	Keys   int
	// Problem says why the file is not chosen without confirmation, or is empty.
	Problem string
	// Readable is false if only Path and Problem are known.
	Readable bool

	id      string // record.ID
	lineage lineage
}

// Listing is the result of ListDirectory.
type Listing struct {
	// Candidates are the files that may contain the newest keys, with the latest date first: the
	// good backups from which no other descends, and the files with problems that may be newer.
	Candidates []File
	// Skipped are the other files with problems.
	Skipped []File

	files []File // including superseded ones, which may connect two series
}

// Choice returns the file to restore, or false if the operator must choose.
func (l *Listing) Choice() (File, bool) {
	if len(l.Candidates) != 1 || l.Candidates[0].Problem != "" {
		return File{}, false
	}
	return l.Candidates[0], true
}

// Newest returns the candidate that descends from all others, even if it has a problem.
func (l *Listing) Newest() (File, bool) {
	for _, file := range l.Candidates {
		older := l.ancestors(file)
		mayBeNewer := func(other File) bool {
			return other.Path != file.Path && !older[other.Path] && !file.lineage.includes(other.id)
		}
		if file.Readable && !slices.ContainsFunc(l.Candidates, mayBeNewer) {
			return file, true
		}
	}
	return File{}, false
}

// add sorts files into the listing. Good backups that are superseded are left out.
func (l *Listing) add(files []File) {
	l.files = files
	superseded := l.ancestors(slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Problem != "" })...)

	for _, file := range files {
		switch {
		case !superseded[file.Path]:
			l.Candidates = append(l.Candidates, file)
		case file.Problem != "":
			l.Skipped = append(l.Skipped, file)
		}
	}
	slices.SortStableFunc(l.Candidates, func(a, b File) int { return b.Made.Compare(a.Made) })
}

// ancestors returns the paths of the files from which any of the given ones descends.
func (l *Listing) ancestors(queue ...File) map[string]bool {
	found := make(map[string]bool)
	for ; len(queue) > 0; queue = queue[1:] {
		for _, other := range l.files {
			if !found[other.Path] && queue[0].follows(other) {
				found[other.Path] = true
				queue = append(queue, other)
			}
		}
	}
	return found
}

// follows reports whether f is a backup of a later state than other. It relies on the
// history rather than on dates. So a wrong clock does not matter, and the backups of a copied or
// rolled-back data directory do not hide those of the original. Concurrent backups include each
// other: neither is later, and either has all keys from before both.
func (f File) follows(other File) bool {
	switch other.id {
	case "": // releases before 0.4.0 kept no history
		return other.Readable && f.Series == other.Series && f.Made.After(other.Made)
	case f.id: // the file itself, or a renamed copy
		return f.Problem == "" && other.Problem != ""
	default:
		return f.lineage.includes(other.id) && !other.lineage.includes(f.id)
	}
}
