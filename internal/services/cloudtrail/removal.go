package cloudtrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
)

// Files are removed in units: a digest with its log files. A unit is removed only if all its files are as they were delivered. Others stay for
// good, so that Verify reports them. The record is written before the first file is removed: if the process dies in between, the next one
// removes the rest, and meanwhile Verify misses nothing.

const (
	// removeAtOnce is the number of digests that are verified before they are removed.
	removeAtOnce = 250
	// removeEvery is the time between two searches for old files.
	removeEvery = time.Hour
)

// RunRemoval removes old files until ctx ends. It logs errors and tries again.
func (s *Service) RunRemoval(ctx context.Context) {
	if s.config.Days == 0 || s.config.Dir == "" {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-s.moved:
		}
		if err := s.removeOld(ctx); err != nil && ctx.Err() == nil {
			s.config.Log.Error("removing old files of the audit trail; it is tried again", "error", err)
		}
		timer.Reset(removeEvery)
	}
}

// removeOld verifies and removes the files that are older than Config.Days.
func (s *Service) removeOld(ctx context.Context) error {
	r, err := s.removed(ctx)
	if err != nil {
		return err
	}
	for after := int64(-1); after != 0; {
		if err := s.finishRemoval(ctx, &r); err != nil {
			return err
		}
		if after, err = s.markOld(ctx, &r, after); err != nil {
			return err
		}
	}
	return nil
}

// removed returns the record of the files that were removed from the directory.
func (s *Service) removed(ctx context.Context) (Removed, error) {
	v, err := s.verifier(ctx)
	if err != nil {
		return Removed{}, err
	}
	r, err := v.readRemoved()
	if err == nil && r.Until != 0 {
		var last []*File
		last, err = s.digests(ctx, r.Until-1, r.Until, func(*File) bool { return true })
		if known := len(last) > 0 && last[0].Path == r.Last; err == nil && !known {
			err = errOtherDatabase
		}
	}
	if err != nil {
		return Removed{}, fmt.Errorf("%s: %w", filepath.Join(s.config.Dir, removedName), err)
	}
	return r, nil
}

// verifier returns a verifier of the directory.
func (s *Service) verifier(ctx context.Context) (*verifier, error) {
	keys, err := ProvenKeys(ctx, s.config.Store, s.config.Sealer)
	v := &verifier{Source: Source{Dir: s.config.Dir, Keys: keys, Store: s.config.Store}, listed: map[string]bool{}}
	return v, errors.Join(err, v.readEarly(ctx))
}

// markOld verifies the next digests after a number, with their log files, and stores which of them are to be removed. It returns the number of
// the last one, or 0 if there are no more. It begins with -1.
func (s *Service) markOld(ctx context.Context, r *Removed, after int64) (int64, error) {
	end, err := s.oldest(ctx, r.Until)
	if err != nil {
		return 0, err
	}
	if after < 0 {
		after = r.Until
		if len(r.Kept) > 0 { // an operator may have restored their files
			after = r.Kept[0] - 1
		}
	}
	digests, err := s.digests(ctx, after, max(end, r.Until), func(f *File) bool { return f.Seq > r.Until || r.keeps(f.Seq) })
	if err != nil || len(digests) == 0 {
		return 0, err
	}
	v, err := s.verifier(ctx)
	if err != nil {
		return 0, err
	}
	var damaged []Finding // the first of each digest
	for _, digest := range digests {
		began := time.Now()
		found, err := s.examine(ctx, v, r, digest)
		if err != nil {
			return 0, err
		}
		damaged = append(damaged, found...)
		if !delay.Sleep(ctx, restFactor*time.Since(began)) {
			return 0, ctx.Err()
		}
	}
	if len(damaged) > 0 {
		s.config.Log.Error("old files of the audit trail are missing or damaged, so they stay, with the files of the same digests: restore them from a copy; "+
			"keyward admin trail verify lists them", "digests", len(damaged), "first", s.file(damaged[0].Path), "error", damaged[0].What)
	}
	s.delivering.Lock()
	defer s.delivering.Unlock()
	return digests[len(digests)-1].Seq, s.writeRemoved(ctx, r)
}

// examine verifies a digest and its log files, and records them in r as removed or kept. It returns the first finding unless they were kept
// before.
func (s *Service) examine(ctx context.Context, v *verifier, r *Removed, digest *File) (damaged []Finding, err error) {
	logs, err := s.config.Store.Listed(ctx, digest)
	if err != nil {
		return nil, err
	}
	v.known = map[string]*File{digest.Path: digest}
	for _, l := range logs {
		v.known[l.Path] = l
	}
	v.report = (Report{})
	if s.pastRetention(ctx, v, digest, logs) && (v.intact(digest, logs) || v.forgiveEarly()) {
		r.remove(digest, logs)
	} else if !r.keeps(digest.Seq) {
		r.keep(digest.Seq)
		damaged = v.report.Findings[:1]
	}
	if digest.Seq > r.Until {
		r.Until, r.Last = digest.Seq, digest.Path
	}
	return damaged, nil
}

// pastRetention reports whether all files of a unit are older than Config.Days. If not, v has a
// finding. It reads the dates from the paths, which the digest signs: the database's dates and its
// order of files are not authenticated.
func (s *Service) pastRetention(ctx context.Context, v *verifier, digest *File, logs []*File) bool {
	firstKept := DayOf(s.config.Horizon(ctx)) - int64(s.config.Days)
	for _, f := range append([]*File{digest}, logs...) {
		if _, _, delivered, ok := readPath(f.Path); !ok || DayOf(delivered) >= firstKept {
			v.addFinding(f.Path, "its date is within the retention period, but the database lists it among older files")
			return false
		}
	}
	return true
}

// oldest returns the number of the newest file that is too old, or 0. Config.Days counts the days on which files were delivered, not those on
// the calendar: if the machine has a wrong date for a while, that adds a day, not years. Days after the horizon do not count. after is the number
// of a file that was too old before.
func (s *Service) oldest(ctx context.Context, after int64) (int64, error) {
	newest := map[int64]int64{} // file of each day
	today := DayOf(s.config.Horizon(ctx))
	err := s.config.Store.Files(ctx, after, func(f *File) error {
		_, _, delivered, ok := readPath(f.Path)
		day := DayOf(delivered)
		if !ok || day > today {
			return nil
		}
		if newest[day] == 0 { // a row alone, which anyone may have inserted, does not add a day
			if there, _ := s.has(f); !there {
				return nil
			}
		}
		newest[day] = f.Seq
		return nil
	})
	days := slices.Sorted(maps.Values(newest))
	if old := len(days) - 1 - s.config.Days; err == nil && old > 0 { // the last one is today
		return days[old-1], nil
	}
	return 0, err
}

// errEnough ends Store.Files.
var errEnough = errors.New("enough files")

// digests returns the next digests after one number and up to another that are wanted, at most removeAtOnce.
func (s *Service) digests(ctx context.Context, after, end int64, wanted func(*File) bool) (all []*File, err error) {
	err = s.config.Store.Files(ctx, after, func(f *File) error {
		unwritten := f.Kind == Digest && !f.Written
		if f.Seq > end || len(all) == removeAtOnce || unwritten {
			return errEnough
		}
		if f.Kind == Digest && wanted(f) {
			all = append(all, f)
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return all, err
}

// intact reports whether the files of a unit are as they were delivered. If not, v has findings.
func (v *verifier) intact(digest *File, logs []*File) bool {
	c := &chained{path: digest.Path, end: digest.End}
	if v.read(c); c.file == nil {
		return false
	}
	v.verifySignature(c)
	if c.hash != digest.Hash || len(c.file.LogFiles) != len(logs) {
		v.addFinding(c.path, "changed: the database describes another file")
	}
	v.verifyLogs(c)
	for _, l := range logs {
		if !v.listed[l.Path] {
			v.addFinding(l.Path, "not in %s, as the database says", c.path)
		}
	}
	clear(v.listed)
	return len(v.report.Findings) == 0
}

// finishRemoval removes the files that r.Removing names.
func (s *Service) finishRemoval(ctx context.Context, r *Removed) error {
	if len(r.Removing) == 0 {
		return nil
	}
	s.delivering.Lock() // deliveries make directories, which this removes if they are empty
	defer s.delivering.Unlock()
	if err := s.removePaths(r.Removing); err != nil {
		return err
	}
	r.Removing = nil
	return s.writeRemoved(ctx, r)
}

// removePaths removes files, and the directories that are empty then. It goes on after errors, and returns the first.
func (s *Service) removePaths(paths []string) (first error) {
	folders := map[string]bool{}
	for _, path := range paths {
		name := s.file(path)
		if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			first = cmp.Or(first, err)
		}
		folders[filepath.Dir(name)] = true
	}
	for folder := range folders {
		first = cmp.Or(first, s.removeEmpty(folder))
	}
	return first
}

// removeEmpty removes a directory and those above it if they are empty, and makes the removal of files durable.
func (s *Service) removeEmpty(folder string) error {
	for folder != filepath.Clean(s.config.Dir) {
		left, err := os.ReadDir(folder)
		if err == nil && len(left) > 0 {
			return durable.SyncDir(folder)
		}
		if err == nil {
			err = os.Remove(folder)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		folder = filepath.Dir(folder)
	}
	return durable.SyncDir(folder)
}
