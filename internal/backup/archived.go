package backup

import (
	"context"
	"path/filepath"
	"regexp"
	"time"
)

// A lifecycle rule may move old objects to a storage class that cannot be read. Their lineage is
// then unknown, so they are ordered by their dates.

// seriesName matches the names that keyward chooses for full and continuous backups.
var seriesName = regexp.MustCompile(`^keyward-(\w+)-(\d{8}T\d{6}Z)[.-]`)

// parseName returns zero values for a name that an operator has chosen.
func parseName(path string) (series string, made time.Time) {
	match := seriesName.FindStringSubmatch(filepath.Base(path))
	if match == nil {
		return "", time.Time{}
	}

	made, _ = time.Parse(timeLayout, match[2])
	return match[1], made
}

// dateArchived returns the date of an archived file, or zero if that is unknown.
func (s *Storage) dateArchived(ctx context.Context, path string) time.Time {
	if _, made := parseName(path); !made.IsZero() {
		return made
	}

	b, err := s.Bucket(parent(path))
	if err != nil {
		return time.Time{}
	}
	object, _ := b.Stat(ctx, filepath.Base(path))
	return object.Modified
}

// isArchivedBefore reports whether f is archived, and other is a later backup that has ancestors.
func (f File) isArchivedBefore(other File) bool {
	return !f.archivedDate.IsZero() && !f.archivedDate.After(other.Made) && len(other.lineage.History) > 0
}

// isArchivedAncestorOf reports whether f is an archived earlier backup of the same series.
func (f File) isArchivedAncestorOf(other File) bool {
	series, _ := parseName(f.Path)
	return f.isArchivedBefore(other) && series == other.Series
}

// mayBeArchivedAncestorOf also accepts a file of unknown series, or from before a restore. That is
// only a guess, so callers report the file. A new installation descends from no other series.
func (f File) mayBeArchivedAncestorOf(other File) bool {
	series, _ := parseName(f.Path)
	return f.isArchivedBefore(other) && (series == "" || other.afterRestore && series != other.Series)
}
