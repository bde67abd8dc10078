package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"keyward/internal/keywardtest/scale"
)

// TestNoSequenceLosesTheLastCopy lets two jobs and the nightly backup share a destination whose
// requests fail at random. One job's cleanup may pause at any request while the others continue.
// With odd seeds, clocks also jump and files are lost.
//
// To repeat a seed: go test ./internal/backup -run 'TestNoSequenceLosesTheLastCopy/^7$'.
func TestNoSequenceLosesTheLastCopy(t *testing.T) {
	t.Parallel()
	const steps = 60

	for seed := range scale.Rounds(2000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSimulation(t, seed)
			for range steps {
				s.step()
			}

			if !s.unreliable {
				s.checkPromise()
			}
			s.checkCleanup()
		})
	}
}

type simulation struct {
	*model
	t      *testing.T
	random *rand.Rand

	unreliable bool // clocks jump, and files are lost
	denied     bool
	jobs       [2]*modelJob
	cleaning   map[*modelJob]bool

	keyCount int
	complete []*memoryFile // all complete backups, including removed ones
}

func newSimulation(t *testing.T, seed int) *simulation {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	s := &simulation{
		model:      newModel(random.IntN(4)),
		t:          t,
		random:     random,
		unreliable: seed%2 == 1,
		cleaning:   make(map[*modelJob]bool),
	}

	s.jobs = [2]*modelJob{s.startJob(), s.startJob()}
	s.before = s.disturb
	return s
}

func (s *simulation) percent(chance int) bool { return s.random.IntN(100) < chance }

func (s *simulation) step() {
	s.changeKeys()
	n := s.random.IntN(len(s.jobs))

	switch choice := s.random.IntN(100); {
	case choice < 55:
		s.backUp(nil, s.jobs[n])
	case choice < 70:
		s.backUp(nil, s.jobs[n], s.jobs[1-n])
	case choice < 74:
		for range s.random.IntN(8) {
			s.changeKeys()
			s.backUp([]Gap{oneGap}, s.jobs[n])
		}
	case choice < 79:
		s.complete = append(s.complete, s.files[s.full()])
	case choice < 80:
		s.full(oneGap)
	case choice < 83:
		s.jobs[n] = s.startJob()
	case choice < 85:
		s.denied = !s.denied
	case choice < 93:
		s.now = s.now.Add(time.Duration(s.random.IntN(200)) * time.Minute)
	case s.unreliable && len(s.cleaning) == 0:
		s.haveAccident()
	}
}

func (s *simulation) changeKeys() {
	if s.percent(40) {
		s.keyCount++
		s.keys.add(fmt.Sprint(s.keyCount))
	}

	// Most deleted keys are recent, and some return.
	recent := make(materialSet)
	recent.add(fmt.Sprint(s.keyCount - s.random.IntN(4)))

	switch {
	case s.percent(35):
		maps.DeleteFunc(s.keys, func(id materialID, _ bool) bool { return recent[id] })
	case s.percent(10):
		maps.Copy(s.keys, recent)
	}
}

func (s *simulation) haveAccident() {
	paths := slices.Sorted(maps.Keys(s.files))

	switch {
	case s.percent(40) || len(paths) == 0:
		s.now = s.now.Add(-time.Duration(s.random.IntN(300)) * time.Minute)
	case s.percent(50):
		delete(s.files, paths[s.random.IntN(len(paths))])
	default:
		s.truncate(paths[s.random.IntN(len(paths))])
	}
}

// backUp writes concurrent backups.
func (s *simulation) backUp(gaps []Gap, jobs ...*modelJob) {
	for _, job := range jobs {
		job.begin()
	}

	var written []newBackup
	for _, job := range jobs {
		b := job.finish(gaps...)
		if b.result == complete {
			s.complete = append(s.complete, s.files[b.path])
		}
		written = append(written, b)
	}

	for n, job := range jobs {
		if !s.cleaning[job] {
			s.cleaning[job] = true
			_ = job.clean(s.t.Context(), written[n], s.now) // requests fail at random
			delete(s.cleaning, job)
		}
	}
}

// disturb runs before each request of a cleanup.
func (s *simulation) disturb(request, path string) error {
	if request == "remove" && s.percent(15) || s.percent(1) {
		s.step()
	}

	switch {
	case s.percent(2):
		return errors.New("the connection was lost")
	case request != "remove":
		return nil
	case s.denied:
		return fs.ErrPermission
	default:
		s.checkRemoval(path)
		return nil
	}
}

// hasExpired counts by the model's own order of backups, and not by lineage or dates.
func (s *simulation) hasExpired(file *memoryFile) bool {
	var newer int
	for _, other := range s.complete {
		if !other.record.isContinuous() && other.serial > file.serial {
			newer++
		}
	}
	return s.keep > 0 && newer >= s.keep
}

// isCopied reports whether files that are at least as good have all the material of a backup.
func (s *simulation) isCopied(backup *memoryFile, except string) bool {
	missing := maps.Clone(backup.material)

	for path, file := range s.files {
		if len(missing) == 0 {
			break
		}
		if path != except && !file.corrupted && (file.record.complete() || !backup.record.complete()) {
			maps.DeleteFunc(missing, func(id materialID, _ bool) bool { return file.material[id] })
		}
	}
	return len(missing) == 0
}

func (s *simulation) checkRemoval(path string) {
	file := s.files[path]

	switch {
	case file == nil || file.corrupted:
	case parent(path) != modelContinuousDir:
		s.t.Fatalf("a job removes the full backup %s", path)
	case len(s.complete) > 0 && file == s.complete[len(s.complete)-1]:
		s.t.Fatalf("a job removes the newest backup %s", path)
	case !s.hasExpired(file) && !s.isCopied(file, path):
		s.t.Fatalf("%s has the last copy of a key, and is removed", path)
	}
}

// checkPromise requires every key that a backup has ever had, until that backup expires.
func (s *simulation) checkPromise() {
	for _, file := range s.complete {
		if !s.hasExpired(file) && !s.isCopied(file, "") {
			s.t.Fatalf("a key of %s is in no backup any more", file.record.Name)
		}
	}
}

// checkCleanup fails for a job that keeps everything. Once the keys have returned and the destination
// works, only the recent files, those that undo accidents, and unreadable ones may stay.
func (s *simulation) checkCleanup() {
	s.before = nil
	s.now = s.now.AddDate(0, 1, 0)
	for _, file := range s.files {
		maps.Copy(s.keys, file.material)
	}

	for range len(s.files)/(maxExamined-1) + keptContinuous + 1 {
		if _, err := s.jobs[0].backUp(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}

	left := slices.DeleteFunc(s.paths(modelContinuousDir), func(path string) bool { return s.files[path].corrupted })
	if len(left) > keptContinuous+2*len(undoPeriods) {
		s.t.Errorf("%d files are left", len(left))
	}
}
