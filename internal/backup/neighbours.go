package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/rootkey"
	"keyward/internal/storage/bucket"
)

// LeftBehind lists the backups at a destination that may have what a restored state lacks. It omits
// a file if a listed one descends from it.
type LeftBehind struct {
	// Newer descend from the restored state.
	Newer []File
	// Diverged belong to another installation, or to a copy that has changed independently.
	Diverged []File
	// Unexamined could not be read, and may be either.
	Unexamined []File
	// Unlisted are the directories that could not be listed.
	Unlisted []File
	// Hidden describes the other versions in a bucket.
	Hidden Hidden
}

// Readable returns the newer files, and then the diverged ones.
func (l LeftBehind) Readable() []File { return slices.Concat(l.Newer, l.Diverged) }

// Without returns a copy without the files that match.
func (l LeftBehind) Without(matches func(File) bool) LeftBehind {
	for _, files := range []*[]File{&l.Newer, &l.Diverged, &l.Unexamined, &l.Unlisted} {
		*files = slices.DeleteFunc(slices.Clone(*files), matches)
	}
	return l
}

// survey is the result of reading the headers of the files around a backup.
type survey struct {
	scanner
	own      File     // what the files are compared with
	paths    []string // of the other files
	unlisted []File
	hidden   Hidden
}

func newSurvey(storage *Storage, opener rootkey.Sealer) *survey {
	return &survey{scanner: scanner{
		opener:      opener,
		failures:    make(map[string][]error),
		storage:     storage,
		headersOnly: true,
	}}
}

// examineNeighbours compares the extracted file with the backups beside it. What cannot be read
// becomes part of the result, because it must not prevent a restore.
func (a *archive) examineNeighbours(ctx context.Context, r Restoration) {
	s := newSurvey(r.Storage.withTimeout(r.readTimeout()), r.quietOpener(a.opener))
	s.roots = append(s.roots, a.seals.Key())
	a.neighbours = s

	if r.standalone || r.Place == "" && !a.record.isContinuous() {
		return
	}
	r.Progress("looking for newer backups", 0)

	s.hidden = r.Storage.FindHidden(ctx, r.Place)

	place := cmp.Or(r.Place, r.File)
	paths := s.listAround(ctx, place)
	if len(paths) == 0 {
		return
	}

	own := File{Path: r.File}
	if err := s.describe(ctx, &own, a.seals.Key(), a.record); err != nil {
		s.unlisted = append(s.unlisted, File{Path: parent(place), Problem: err.Error()})
		return
	}
	own.Path = ownPath
	s.compare(ctx, own, paths)
}

// ownPath identifies survey.own among the files, whose paths are absolute.
const ownPath = "own"

// listAround returns the other files that may be backups of the same destination as a file or a
// directory. The order is that of listAll.
func (s *survey) listAround(ctx context.Context, place string) (paths []string) {
	place, err := Abs(place)
	if err != nil {
		s.unlisted = append(s.unlisted, File{Path: ".", Problem: err.Error()})
		return nil
	}

	for _, dir := range directoriesAround(place) {
		listed, err := s.storage.List(ctx, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			s.unlisted = append(s.unlisted, File{Path: dir, Problem: err.Error()})
		}
		paths = append(paths, listed...)
	}
	if len(s.unlisted) > 1 { // the last directory contains the others
		s.unlisted = s.unlisted[len(s.unlisted)-1:]
	}

	slices.Reverse(paths)
	return slices.DeleteFunc(paths, func(path string) bool {
		return path == place || isUnfinished(path) || bucket.IsURL(path) && !IsFileName(path)
	})
}

// directoriesAround returns the directories of a destination, with the continuous backups first.
func directoriesAround(place string) []string {
	dir := place
	if !IsDirectory(place) {
		dir = parent(place)
	}
	if dir == "/dev" || dir == "/dev/fd" || strings.HasPrefix(dir, "/proc/") { // a stream
		return nil
	}

	dirs := []string{Join(dir, ContinuousDir), dir}
	if filepath.Base(dir) == ContinuousDir && dir != "s3://"+ContinuousDir {
		dirs = append(dirs, parent(dir))
	}
	return dirs
}

// compare reads the files that own is compared with.
func (s *survey) compare(ctx context.Context, own File, paths []string) {
	s.own = own
	s.paths = paths
	s.files = append(s.files, own)

	for _, path := range paths {
		// A directory may have thousands of continuous backups. Only the last one of a run can be
		// concurrent with own.
		id := continuousID(path)
		if id != "" && s.isSuperseded(path, id) && !own.lineage.endsWith(id) {
			continue
		}

		if file, isBackup := s.examine(ctx, path); isBackup {
			s.files = append(s.files, file)
		}
	}

	s.readLocked(ctx)
	s.listing.add(s.files)
}

// examine returns false for a file that is of no interest.
func (s *survey) examine(ctx context.Context, path string) (File, bool) {
	root, rec, err := s.unlock(ctx, path)
	if err != nil {
		isBackup := strings.Contains(filepath.Base(path), fileSuffix) || hasBackupHeader(err)
		return s.unreadable(ctx, path, err), isBackup && !s.isGone(path, err)
	}
	if rec.Lineage == nil && s.isSuperseded(path, rec.ID) {
		rec.Lineage = new(lineage) // saves extracting the database of a release up to 0.7.0
	}

	file := File{Path: path, Problem: rec.problem(filepath.Base(path))}
	if err := s.describe(ctx, &file, root, rec); err != nil {
		file = s.unreadable(ctx, path, err)
		file.id = rec.ID
	}
	return file, true
}

// leftBehind sorts the files that may have what s.own lacks.
func (s *survey) leftBehind() LeftBehind {
	left := LeftBehind{Unlisted: s.unlisted, Hidden: s.hidden}

	for _, file := range s.listing.Candidates {
		switch {
		case file.isCopyOf(s.own):
		case !file.Readable:
			left.Unexamined = append(left.Unexamined, file)
		case s.own.lineage.includes(file.id): // they were written concurrently
			if file.Keys > s.own.Keys {
				left.Newer = append(left.Newer, file)
			}
		case s.listing.ancestors(file)[ownPath]:
			left.Newer = append(left.Newer, file)
		default:
			left.Diverged = append(left.Diverged, file)
		}
	}
	return left
}

// corrupted returns the paths of the corrupted full backups that seem to precede s.own.
func (s *survey) corrupted() (paths []string) {
	for _, file := range s.listing.Candidates {
		if file.isCorruptedAncestorOf(s.own) {
			paths = append(paths, file.Path)
		}
	}
	return paths
}
