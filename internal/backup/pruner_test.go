package backup

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/bucket"
)

var oneGap = Gap{ClusterID: "cluster-abcdefghijk"}

// scenario is a job whose first file is older than every mark. That file is the only one that is kept
// to undo accidents, and has no keys.
type scenario struct {
	*modelJob
	t *testing.T
}

func newScenario(t *testing.T, keep int) *scenario {
	s := &scenario{modelJob: newModel(keep).startJob(), t: t}
	s.save("")
	s.now = s.now.Add(24 * time.Hour)
	return s
}

// save writes a continuous backup with these keys, and cleans up.
func (s *scenario) save(keys string, gaps ...Gap) string {
	s.t.Helper()
	s.keys = materialOf(keys)
	return must.Value(s.backUp(s.t.Context(), gaps...))(s.t)
}

// saveOften leaves only these keys in the newest files.
func (s *scenario) saveOften(keys string, gaps ...Gap) {
	s.t.Helper()
	for range keptContinuous + 1 {
		s.save(keys, gaps...)
	}
}

func (s *scenario) saveFull(keys string, gaps ...Gap) string {
	s.keys = materialOf(keys)
	return s.full(gaps...)
}

func (s *scenario) restart() { s.modelJob = s.startJob() }

// fail makes one kind of request fail for the paths that contain a text.
func (s *scenario) fail(request, text string, err error) {
	s.before = func(name, path string) error {
		if name == request && strings.Contains(path, text) {
			return err
		}
		return nil
	}
}

// requests returns the requests of the cleanup after one more backup.
func (s *scenario) requests() (all []string) {
	before := s.before
	defer func() { s.before = before }()

	s.before = func(name, path string) error {
		all = append(all, name)
		if before == nil {
			return nil
		}
		return before(name, path)
	}

	_, _ = s.backUp(s.t.Context()) // deletions may be denied
	return all
}

// Each case returns a file with the key "b", which the installation then deletes.
func TestPruningKeepsTheLastCopy(t *testing.T) {
	for name, c := range map[string]struct {
		write func(s *scenario) string
		stays bool
	}{
		"the only copy": {stays: true, write: func(s *scenario) string { return s.save("ab") }},
		"a later file has it": {write: func(s *scenario) string {
			defer s.save("ab")
			return s.save("ab")
		}},
		"the later file is incomplete": {stays: true, write: func(s *scenario) string {
			defer s.save("ab", oneGap)
			return s.save("ab")
		}},
		"the later file was truncated after it was read": {stays: true, write: func(s *scenario) string {
			defer func() { s.truncate(s.save("ab")) }()
			return s.save("ab")
		}},
		"the later file is another copy's": {stays: true, write: func(s *scenario) string {
			defer s.write(modelContinuousDir, "-COPY-1", record{ID: "COPY-1"})
			return s.save("ab")
		}},
		"it cannot be downloaded": {stays: true, write: func(s *scenario) string {
			path := s.save("ab")
			s.restart()
			s.fail("download", path, bucket.ErrArchived)
			return path
		}},
		"there are too many files to examine": {stays: true, write: func(s *scenario) string {
			path := s.save("ab")
			for n := range 2 * maxExamined {
				s.save(string(rune('A' + n)))
			}
			s.restart()
			return path
		}},

		"the newest full backup has it": {write: func(s *scenario) string {
			s.saveFull("ab")
			return s.save("ab")
		}},
		"only an older full backup has it": {stays: true, write: func(s *scenario) string {
			s.saveFull("ab")
			s.saveFull("a")
			return s.save("ab")
		}},
		"the newest full backup is unreadable": {stays: true, write: func(s *scenario) string {
			s.saveFull("ab")
			s.fail("record", s.saveFull("a"), fs.ErrPermission)
			return s.save("ab")
		}},
		"the full backup is incomplete": {stays: true, write: func(s *scenario) string {
			s.saveFull("ab", oneGap)
			return s.save("ab")
		}},
		"the full backup is another copy's": {stays: true, write: func(s *scenario) string {
			s.keys = materialOf("ab")
			s.write(modelDir, "", record{ID: "COPY"})
			return s.save("ab")
		}},

		"expired": {write: func(s *scenario) string {
			defer s.saveFull("a")
			defer s.saveFull("a")
			return s.save("ab")
		}},
		"incomplete full backups do not count": {stays: true, write: func(s *scenario) string {
			defer s.saveFull("a")
			defer s.saveFull("a", oneGap)
			return s.save("ab")
		}},
		"a full backup was emptied after it was read": {stays: true, write: func(s *scenario) string {
			path := s.save("ab")
			emptied := s.saveFull("a")
			s.save("a")

			s.fail("record", emptied, backupfile.ErrDamaged)
			s.saveFull("a")
			return path
		}},
		"the name has another file's ID": {stays: true, write: func(s *scenario) string {
			defer s.saveFull("a")
			defer s.saveFull("a")
			s.keys = materialOf("ab")
			return s.write(modelContinuousDir, "-RUN-1", record{ID: "COPY-1"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, 2)
			path := c.write(s)
			s.saveOften("a")

			if stays := s.files[path] != nil; stays != c.stays {
				t.Errorf("the file stays: %t", stays)
			}
		})
	}
}

func TestPruningReadsAFileAgainBeforeRemovingIt(t *testing.T) {
	s := newScenario(t, 0)
	older := s.save("abc")
	later := s.save("ab")
	s.saveOften("a")

	// Only "c" was unique. It returns, but the other copy of "b" is lost.
	delete(s.files, later)
	s.saveOften("ac")

	if s.files[older] == nil {
		t.Error("the last copy was removed")
	}
}

func TestNothingIsPrunedForALostBackup(t *testing.T) {
	s := newScenario(t, 1)
	s.saveOften("a")
	s.saveFull("a")

	s.begin()
	b := s.finish()
	s.truncate(b.path)

	before := len(s.files)
	must.Do(t, s.clean(t.Context(), b, s.now))
	if len(s.files) != before {
		t.Error("a file has expired in favour of a truncated one")
	}
}

// The clock of one job was ahead, so the order of the names differs from that of the backups.
func TestJobsDoNotRemoveFilesInFavourOfEachOther(t *testing.T) {
	s := newScenario(t, 0)
	other := s.startJob()

	s.now = s.now.Add(time.Hour)
	s.saveOften("a")
	s.now = s.now.Add(-time.Hour)

	s.keys = materialOf("ab")
	s.begin()
	other.begin()
	first, second := s.finish(), other.finish()

	// The other job decides just before this one removes its file.
	s.before = func(request, path string) error {
		if request == "remove" && path == second.path {
			return other.clean(t.Context(), second, s.now)
		}
		return nil
	}
	must.Do(t, s.clean(t.Context(), first, s.now))

	if s.files[first.path] == nil && s.files[second.path] == nil {
		t.Error("both copies of the new key were removed")
	}
}

func TestRequestsDoNotGrowWithFilesThatStay(t *testing.T) {
	for name, accumulate := range map[string]func(s *scenario){
		"deletions are denied": func(s *scenario) {
			s.fail("remove", "", fs.ErrPermission)
			_, _ = s.backUp(t.Context())
		},
		"files are locked": func(s *scenario) {
			s.fail("remove", "-RUN-", fs.ErrPermission)
			_, _ = s.backUp(t.Context())
		},
		"each file has a key of its own": func(s *scenario) {
			s.save(string(rune('A' + s.serial)))
			s.keys = materialOf("")
		},
		"files are corrupted": func(s *scenario) {
			s.begin()
			s.truncate(s.finish().path)
			s.save("")
		},
	} {
		t.Run(name, func(t *testing.T) {
			count := func(files int) int {
				s := newScenario(t, 0)
				for range files {
					accumulate(s)
				}
				for range keptContinuous + 1 {
					s.requests()
				}
				return len(s.requests())
			}

			if few, many := count(10), count(200); many > few {
				t.Errorf("%d requests beside 10 files, and %d beside 200", few, many)
			}
		})
	}
}

func TestDeniedDeletions(t *testing.T) {
	s := newScenario(t, 0)
	s.fail("remove", "", fs.ErrPermission)
	for range 100 {
		_, _ = s.backUp(t.Context())
	}

	if _, err := s.backUp(t.Context()); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("the warning is %v", err)
	}
	if got := s.requests(); len(got) != 1 {
		t.Errorf("each backup causes the requests %v", got)
	}

	s.restart()
	if got := s.requests(); len(got) > 20 {
		t.Errorf("a restart causes the requests %v", got)
	}

	s.before = nil
	for range 20 {
		downloads := slices.DeleteFunc(s.requests(), func(name string) bool { return name != "download" })
		if len(downloads) > maxExamined {
			t.Fatalf("one pruning downloads %d files", len(downloads))
		}
	}
	if left := s.paths(modelContinuousDir); len(left) != keptContinuous+1 {
		t.Errorf("with the permission, %d files are left", len(left))
	}
}

func TestPruningResumesUnderANarrowPolicy(t *testing.T) {
	s := newScenario(t, 0)
	s.saveOften("a")
	s.fail("remove", "", errors.New("503 Service Unavailable"))
	s.requests()

	s.before = func(request, path string) error {
		if allowed, _ := filepath.Match(modelContinuousDir+"/keyward-*.kwb", path); request == "remove" && !allowed {
			return fs.ErrPermission
		}
		return nil
	}
	s.save("a")
}

func TestUnreadableFilesDoNotHideOlderOnes(t *testing.T) {
	s := newScenario(t, 0)
	s.begin()
	redundant := s.finish().path

	unreadable := s.startJob()
	for range 2 * maxFailures {
		unreadable.begin()
		unreadable.finish()
	}
	s.fail("download", "-"+unreadable.run+"-", bucket.ErrArchived)

	for range 30 {
		s.now = s.now.Add(24 * time.Hour)
		s.save("")
	}
	if s.files[redundant] != nil {
		t.Error("the job never gets to the older file")
	}
}

func TestArchivedFullBackupsDoNotStopPruning(t *testing.T) {
	s := newScenario(t, 0)
	for range 3 * maxFailures {
		s.saveFull("a")
	}
	s.saveOften("a")

	s.restart()
	s.fail("record", modelDir+"/keyward-", bucket.ErrArchived)
	got := s.requests()

	if !slices.Contains(got, "remove") || len(got) > 3*maxFailures {
		t.Errorf("beside archived full backups, the requests are %v", got)
	}
}

func TestCacheHoldsFewKeyLists(t *testing.T) {
	s := newScenario(t, 0)
	for n := range 50 {
		s.save(string(rune('A' + n)))
	}

	var lists int
	for _, file := range s.pruner.cache {
		if file.material != nil {
			lists++
		}
	}
	if lists > keptContinuous+1 {
		t.Errorf("the cache has all the material of %d files", lists)
	}
}

func TestHangingDestinationDoesNotBlockTheJob(t *testing.T) {
	s := newScenario(t, 0)
	var backups []newBackup
	for range 10 {
		s.begin()
		backups = append(backups, s.finish())
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	hanging := make(chan struct{}, 1)
	s.before = func(string, string) error {
		select {
		case hanging <- struct{}{}:
		default:
		}
		<-ctx.Done()
		return ctx.Err()
	}
	go s.cleaner.run(ctx, func(error) {})

	submitted := make(chan struct{})
	go func() {
		defer close(submitted)
		for _, b := range backups {
			s.submit(b)
		}
	}()

	wait.Receive(t, time.Minute, "the cleaner's first request", hanging)
	wait.Receive(t, time.Minute, "the job to continue", submitted)
}

// Each case returns an incomplete file with the keys "ab".
func TestIncompleteBackupsReplaceOnlyTheirEquals(t *testing.T) {
	otherGap := Gap{ClusterID: "cluster-zyxwvutsrqp"}

	for name, c := range map[string]struct {
		next  func(s *scenario)
		stays bool
	}{
		"the same problem":  {next: func(s *scenario) { s.saveOften("ab", oneGap) }},
		"more keys":         {next: func(s *scenario) { s.saveOften("abc", oneGap) }},
		"a key was deleted": {stays: true, next: func(s *scenario) { s.saveOften("a", oneGap) }},
		"another problem":   {stays: true, next: func(s *scenario) { s.saveOften("ab", otherGap) }},
		"another process": {stays: true, next: func(s *scenario) {
			s.restart()
			s.saveOften("ab", oneGap)
		}},
		"later files are unreadable": {stays: true, next: func(s *scenario) {
			s.fail("download", "", fs.ErrPermission)
			s.saveOften("ab", oneGap)
		}},
		"later files are lost": {stays: true, next: func(s *scenario) {
			for range 2 * keptContinuous {
				delete(s.files, s.save("ab", oneGap))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, 0)
			s.saveOften("ab")
			complete := s.paths(modelContinuousDir)

			s.save("ab", oneGap) // the first one can undo an accident
			path := s.save("ab", oneGap)
			c.next(s)

			if stays := s.files[path] != nil; stays != c.stays {
				t.Errorf("the file stays: %t", stays)
			}
			if slices.ContainsFunc(complete, func(path string) bool { return s.files[path] == nil }) {
				t.Error("a complete file was removed")
			}
		})
	}
}
