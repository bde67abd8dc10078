package backup

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"keyward/internal/backup/lastcopy"
	"keyward/internal/base/backupfile"
)

// memoryFile is a backup in a memoryStore.
type memoryFile struct {
	record    record
	material  materialSet
	copies    lastcopy.Copies
	stamp     stamp
	corrupted bool // behind the header
	serial    int  // orders the backups by their beginning
}

// memoryStore is a destination that a test can disturb at each request.
type memoryStore struct {
	files map[string]*memoryFile
	// before may be nil. Its error fails the request.
	before func(request, path string) error
}

func (s *memoryStore) request(name, path string) error {
	if s.before == nil {
		return nil
	}
	return s.before(name, path)
}

func (s *memoryStore) find(request, path string) (*memoryFile, error) {
	if err := s.request(request, path); err != nil {
		return nil, err
	}
	if s.files[path] == nil {
		return nil, fs.ErrNotExist
	}
	return s.files[path], nil
}

func (s *memoryStore) paths(dir string) []string {
	paths := slices.Sorted(maps.Keys(s.files))
	return slices.DeleteFunc(paths, func(path string) bool { return parent(path) != dir })
}

func (s *memoryStore) List(_ context.Context, dir string) ([]string, error) {
	if err := s.request("list", dir); err != nil {
		return nil, err
	}
	return s.paths(dir), nil
}

func (s *memoryStore) stat(_ context.Context, path string) (stamp, error) {
	file, err := s.find("stat", path)
	if err != nil {
		return stamp{}, err
	}
	return file.stamp, nil
}

func (s *memoryStore) remove(_ context.Context, path string) error {
	_, err := s.find("remove", path)
	if err == nil {
		delete(s.files, path)
	}
	return err
}

func (s *memoryStore) record(_ context.Context, path string) (record, error) {
	file, err := s.find("record", path)
	if err != nil {
		return record{}, err
	}
	return file.record, nil
}

func (s *memoryStore) authenticate(ctx context.Context, path string) error {
	_, err := s.material(ctx, path)
	return err
}

func (s *memoryStore) material(_ context.Context, path string) (materialSet, error) {
	file, err := s.find("download", path)
	switch {
	case err != nil:
		return nil, err
	case file.corrupted:
		return nil, backupfile.ErrDamaged
	default:
		return maps.Clone(file.material), nil
	}
}

func (s *memoryStore) hsmCopies(ctx context.Context, path string) (lastcopy.Copies, error) {
	if _, err := s.material(ctx, path); err != nil {
		return nil, err
	}
	return s.files[path].copies, nil
}

func (s *memoryStore) truncate(path string) {
	s.files[path].corrupted = true
	s.files[path].stamp.size--
}

const (
	modelDir           = "/backups"
	modelContinuousDir = modelDir + "/" + ContinuousDir
	modelSeries        = "5f0c21ab"
)

// model is an installation that writes its backups to a memoryStore.
type model struct {
	*memoryStore
	now  time.Time
	keep int
	keys materialSet
	hsm  lastcopy.Inventory

	history []string // see lineage
	runs    map[string]int64
	serial  int
}

func newModel(keep int) *model {
	return &model{
		memoryStore: &memoryStore{files: make(map[string]*memoryFile)},
		now:         time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC),
		keep:        keep,
		keys:        make(materialSet),
		runs:        make(map[string]int64),
	}
}

// write adds a file with the installation's present state.
func (m *model) write(dir, suffix string, r record) string {
	m.serial++
	m.now = m.now.Add(time.Second)

	r.made = m.now
	r.Name = seriesPrefix(modelSeries) + m.now.Format(timeLayout) + suffix + fileSuffix
	r.Lineage = &lineage{Series: modelSeries, History: slices.Clone(m.history), Runs: maps.Clone(m.runs)}

	path := Join(dir, r.Name)
	if m.files[path] != nil { // see freeName
		return m.write(dir, suffix, r)
	}

	m.files[path] = &memoryFile{record: r, material: maps.Clone(m.keys), stamp: stamp{size: 100}, serial: m.serial}
	m.files[path].copies = m.hsm.Copies
	return path
}

// full writes a full backup with --keep. It is incomplete if there are gaps.
func (m *model) full(gaps ...Gap) string {
	var earlier []ownFile
	for _, path := range m.paths(modelDir) {
		r := m.files[path].record
		earlier = append(earlier, ownFile{path, r.ID, slices.Index(m.history, r.ID), r.complete()})
	}

	id := fmt.Sprint("FULL", m.serial)
	path := m.write(modelDir, "", record{ID: id, Gaps: gaps})
	m.history = append(m.history, id)

	if m.keep > 0 && len(gaps) == 0 {
		for _, file := range surplus(earlier, m.keep) {
			delete(m.files, file.path)
		}
	}
	return path
}

// modelJob is one run of the continuous job.
type modelJob struct {
	*model
	*cleaner
	run string
}

func (m *model) startJob() *modelJob {
	run := "RUN"
	for m.runs[run] > 0 {
		run += "A"
	}

	m.runs[run] = 1
	return &modelJob{model: m, cleaner: newCleaner(), run: run}
}

// begin registers the next backup, and finish writes it.
func (j *modelJob) begin() { j.runs[j.run]++ }

func (j *modelJob) finish(gaps ...Gap) newBackup {
	id := sequence{j.run, j.runs[j.run]}.String()
	path := j.write(modelContinuousDir, "-"+id, record{ID: id, Gaps: gaps})

	file := j.files[path]
	written := Written{Path: path, Gaps: gaps, record: file.record, size: file.stamp.size, inventory: j.hsm}
	if written.Complete() {
		written.material = maps.Clone(j.keys)
	} else {
		written.storedMaterial = maps.Clone(j.keys)
	}

	b, _ := assess(written, nil)
	b.store = j.memoryStore
	b.keep = j.keep
	return b
}

// backUp writes a backup, and cleans up after it.
func (j *modelJob) backUp(ctx context.Context, gaps ...Gap) (string, error) {
	j.begin()
	b := j.finish(gaps...)
	return b.path, j.clean(ctx, b, j.now)
}
