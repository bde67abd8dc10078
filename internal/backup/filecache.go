package backup

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/backupfile"
)

// These limit the reads of one pruning, however many files there are. The next one continues.
const (
	maxExamined = 8 // downloads of databases
	maxFailures = 8
)

// A file is not read again for a while after a failure. The pause doubles each time, so that the
// same few files cannot use up maxFailures in every pruning.
const (
	minReadPause = 15 * time.Minute
	maxReadPause = 30 * 24 * time.Hour
)

// fileCache has what earlier prunings have read, by path.
type fileCache map[string]*cachedFile

type cachedFile struct {
	header header
	failed time.Time     // of the last failed read
	pause  time.Duration // after it

	stamp    stamp       // from before the material was read
	material materialSet // nil if it is unknown
	unique   materialSet // the part of it that no other file had, or nil
	damaged  bool        // the material can never be read

	hsm *cachedCopies // nil if it is unknown
}

// header is the part of a record that pruning needs. It is zero for an unreadable file.
type header struct {
	readable bool
	sound    bool // the file may stand in for others
	id       string
	lineage  lineage // only of a full backup, because it is large and there may be many files
}

func headerOf(path string, r record) header {
	h := header{readable: true, sound: r.problem(filepath.Base(path)) == "", id: r.ID}
	if r.Lineage != nil && !r.isContinuous() {
		h.lineage = *r.Lineage
	}
	return h
}

// only returns a cache without the files that no longer exist.
func (c fileCache) only(paths []string) fileCache {
	left := make(fileCache)
	for _, path := range paths {
		if file := c[path]; file != nil {
			left[path] = file
		}
	}
	return left
}

// shrink forgets the material of all but some files. With 100,000 keys, each takes megabytes.
func (c fileCache) shrink(needed []string) {
	for path, file := range c {
		if !slices.Contains(needed, path) {
			file.material = nil
			if file.hsm != nil && !file.hsm.isLast {
				file.hsm = nil
			}
		}
	}
}

// cachedStore reads files for one pruning. A file that it cannot read now is merely kept.
type cachedStore struct {
	store fileStore
	files fileCache
	now   time.Time

	examined int
	failures int
}

func (s *cachedStore) file(path string) *cachedFile {
	if s.files[path] == nil {
		s.files[path] = new(cachedFile)
	}
	return s.files[path]
}

// addNewest saves reading the backup that was just written. It returns false if that is already
// missing or truncated.
func (s *cachedStore) addNewest(ctx context.Context, b newBackup) bool {
	found, err := s.store.stat(ctx, b.path)
	if err != nil || found.size != b.size {
		return false
	}

	s.files[b.path] = &cachedFile{header: headerOf(b.path, b.record), stamp: found, material: b.material}
	if b.inventory.Copies != nil {
		s.files[b.path].hsm = &cachedCopies{stamp: found, copies: b.inventory.Copies}
	}
	return true
}

func (s *cachedStore) header(ctx context.Context, path string) header {
	file := s.file(path)
	if file.header.readable || !s.mayRead(file) {
		return file.header
	}

	r, err := s.store.record(ctx, path)
	if err != nil {
		s.noteFailure(file)
		return header{}
	}

	file.header = headerOf(path, r)
	return file.header
}

// material returns nil if a file's key material is unknown.
func (s *cachedStore) material(ctx context.Context, path string) materialSet {
	file := s.file(path)
	if file.material != nil || file.damaged || s.examined == maxExamined || !s.mayRead(file) {
		return file.material
	}
	s.examined++

	found, err := s.store.stat(ctx, path)
	if err == nil {
		file.material, err = s.store.material(ctx, path)
	}
	if err != nil {
		file.damaged = errors.Is(err, backupfile.ErrDamaged)
		s.noteFailure(file)
		return nil
	}

	file.stamp = found
	return file.material
}

func (s *cachedStore) mayRead(file *cachedFile) bool {
	return s.failures < maxFailures && s.now.Sub(file.failed).Abs() >= file.pause
}

func (s *cachedStore) noteFailure(file *cachedFile) {
	file.failed = s.now
	file.pause = min(max(2*file.pause, minReadPause), maxReadPause)
	s.failures++
}

// areUnchanged reports whether files are as they were when their material was read. If one is not,
// the next pruning reads it again.
func (s *cachedStore) areUnchanged(ctx context.Context, paths []string) bool {
	for _, path := range paths {
		if found, err := s.store.stat(ctx, path); err != nil || found != s.file(path).stamp {
			delete(s.files, path)
			return false
		}
	}
	return true
}
