package backup

import (
	"io/fs"
	"slices"
	"testing"

	"keyward/internal/backup/lastcopy"
)

// setHSMKey leaves one KMS key in a cluster. Its key material is gone if quality is 0.
func (s *scenario) setHSMKey(quality lastcopy.Quality) {
	id := lastcopy.BackingKey{Account: "444455556666", ID: "01"}
	s.hsm = lastcopy.Inventory{Keys: []lastcopy.Key{{BackingKey: id}}, Copies: lastcopy.Copies{}}
	if quality > 0 {
		s.hsm.Copies[lastcopy.Material{BackingKey: id}] = quality
	}
}

// expire writes enough backups to make all earlier ones expire, and to examine them.
func (s *scenario) expire() {
	s.saveFull("")
	s.saveOften("")
	s.saveOften("")
}

// Each case begins with two files in which an HSM key works, and then loses its key material.
func TestPruningKeepsTheLastCopyOfALostKey(t *testing.T) {
	for name, c := range map[string]struct {
		then  func(s *scenario, later string)
		stays []int
	}{
		"the key exists":      {stays: []int{1}, then: func(*scenario, string) {}},
		"the job restarts":    {stays: []int{1}, then: func(s *scenario, _ string) { s.expire(); s.restart() }},
		"it is only archived": {stays: []int{1}, then: func(s *scenario, _ string) { s.setHSMKey(lastcopy.Archived) }},
		"the key is deleted":  {then: func(s *scenario, _ string) { s.expire(); s.hsm = lastcopy.Inventory{} }},
		"the key is repaired": {then: func(s *scenario, _ string) { s.expire(); s.setHSMKey(lastcopy.Usable) }},

		"the later file cannot be downloaded": {stays: []int{0, 1}, then: func(s *scenario, later string) {
			s.restart()
			s.fail("download", later, fs.ErrPermission)
		}},
		"the later file is corrupted": {stays: []int{0, 1}, then: func(s *scenario, later string) {
			s.restart()
			s.truncate(later)
		}},
		"the later file is truncated after it was read": {stays: []int{0, 1}, then: func(s *scenario, later string) {
			s.fail("remove", "", fs.ErrPermission)
			for range 2 * keptContinuous {
				_, _ = s.backUp(s.t.Context()) // deletions are denied
			}
			s.before = nil
			s.truncate(later)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, 1)
			s.setHSMKey(lastcopy.Usable)
			files := []string{s.save(""), s.save("")}

			s.setHSMKey(0)
			c.then(s, files[1])
			s.expire()

			for n, path := range files {
				if stays := s.files[path] != nil; stays != slices.Contains(c.stays, n) {
					t.Errorf("file %d stays: %t", n, stays)
				}
			}
		})
	}
}

func TestLastCopyIsDownloadedOnce(t *testing.T) {
	s := newScenario(t, 1)
	s.setHSMKey(lastcopy.Usable)
	s.save("")
	s.setHSMKey(0)
	s.expire()

	if got := s.requests(); slices.Contains(got, "download") {
		t.Errorf("each backup causes the requests %v", got)
	}
}
