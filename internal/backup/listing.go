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

	id      string   // record.ID
	history []string // the IDs of the installation's earlier backups, oldest first
}

// Listing is the result of ListDirectory.
type Listing struct {
	// Candidates are the files that may contain the newest keys, with the latest date first: the
	// newest good backup of each series, and the files with problems that may be newer.
	Candidates []File
	// Skipped are the other files with problems.
	Skipped []File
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
		mayBeNewer := func(other File) bool { return other.Path != file.Path && !file.follows(other) }
		if file.Readable && !slices.ContainsFunc(l.Candidates, mayBeNewer) {
			return file, true
		}
	}
	return File{}, false
}

// add sorts files into the listing. Good backups that are superseded are left out.
func (l *Listing) add(files []File) {
	for _, file := range files {
		superseded := slices.ContainsFunc(files, func(other File) bool { return other.Problem == "" && other.follows(file) })
		switch {
		case !superseded:
			l.Candidates = append(l.Candidates, file)
		case file.Problem != "":
			l.Skipped = append(l.Skipped, file)
		}
	}
	slices.SortStableFunc(l.Candidates, func(a, b File) int { return b.Made.Compare(a.Made) })
}

// follows reports whether f is a backup of a later state than other. It relies on the
// history rather than on dates. So a wrong clock does not matter, and the backups of a copied or
// rolled-back data directory do not hide those of the original.
func (f File) follows(other File) bool {
	switch {
	case f.Series != other.Series:
		return false
	case other.id == "": // releases before 0.4.0 kept no history
		return f.Made.After(other.Made)
	case other.id == f.id: // the file itself, or a renamed copy
		return other.Problem != ""
	default:
		return slices.Contains(f.history, other.id)
	}
}
