package backup

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/rootkey"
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
	// Archived is set if the file is unreadable because of its storage class.
	Archived bool

	id             string // record.ID
	lineage        lineage
	eventsSince    time.Time     // record.EventsSince, if --event-days has set it
	clusterBackups []string      // record.ClusterBackups
	root           *rootkey.Ring // opens the file
	// undecryptable is set if the content of an unreadable file is at fault, and not the access to it.
	undecryptable bool
	archivedDate  time.Time // an estimate of Made, if the file is Archived
	afterRestore  bool      // a restore has begun the series
}

// Identity distinguishes a backup from a later one under the same path, if it is readable.
func (f File) Identity() string { return cmp.Or(f.id, f.Path) }

// IsReplaced reports whether the file is the last backup of an installation that a restore replaced.
func (f File) IsReplaced() bool { return strings.HasPrefix(filepath.Base(f.Path), replacedPrefix) }

// Listing is the result of ListDirectory.
type Listing struct {
	// Candidates are the files that may contain the newest keys, with the latest date first: the
	// good backups from which no other descends, and the files with problems that may be newer.
	Candidates []File
	// Skipped are the other files with problems.
	Skipped []File

	files []File // including superseded ones, which may connect two series

	omittedRequests []string // the lineage.Request of superseded full backups that are not in files
}

// Choice returns the file to restore, or false if the operator must choose.
func (l *Listing) Choice() (File, bool) {
	files := l.contenders()
	if len(files) != 1 || files[0].Problem != "" {
		return File{}, false
	}
	return files[0], true
}

// contenders returns the candidates without the corrupted or archived files that seem to precede one of
// them. Those cannot be restored, and must not keep a newer backup from being restored.
func (l *Listing) contenders() []File {
	return slices.DeleteFunc(slices.Clone(l.Candidates), func(file File) bool {
		return slices.ContainsFunc(l.Candidates, file.isCorruptedAncestorOf) ||
			slices.ContainsFunc(l.Candidates, file.mayBeArchivedAncestorOf)
	})
}

// Newest returns the candidate that descends from all others, even if it has a problem.
func (l *Listing) Newest() (File, bool) {
	files := l.contenders()
	for _, file := range files {
		older := l.ancestors(file)
		mayBeNewer := func(other File) bool {
			return other.Path != file.Path && !older[other.Path] && !file.lineage.includes(other.id)
		}
		if file.Readable && !slices.ContainsFunc(files, mayBeNewer) {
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

// isCorruptedAncestorOf reports whether f is a corrupted full backup whose name puts it before other
// in the same series. That is only a guess, because its lineage is lost, so callers report the file.
func (f File) isCorruptedAncestorOf(other File) bool {
	date, sameSeries := strings.CutPrefix(filepath.Base(f.Path), seriesPrefix(other.Series))
	made, err := time.Parse(nameLayout, date)

	return f.undecryptable && !f.Readable && sameSeries && err == nil &&
		len(other.lineage.History) > 0 && !made.After(other.Made)
}

// isCopyOf reports whether both files are the same backup.
func (f File) isCopyOf(other File) bool {
	if f.id == "" && other.id == "" { // releases before 0.4.0
		return f.Readable && f.Series == other.Series && f.Made.Equal(other.Made)
	}
	return f.id == other.id
}

// follows reports whether f is a backup of a later state than other. It relies on the
// history rather than on dates. So a wrong clock does not matter, and the backups of a copied or
// rolled-back data directory do not hide those of the original. Concurrent backups include each
// other: neither is later, and either has all keys from before both.
func (f File) follows(other File) bool {
	if other.Archived && other.id == "" {
		return other.isArchivedAncestorOf(f)
	}

	switch other.id {
	case "": // releases before 0.4.0 kept no history
		return other.Readable && f.Series == other.Series && f.Made.After(other.Made)
	case f.id: // the file itself, or a renamed copy
		return f.Problem == "" && other.Problem != ""
	default:
		return f.lineage.includes(other.id) && !other.lineage.includes(f.id)
	}
}
