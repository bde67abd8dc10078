package cloudtrail

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
)

// Rewrite fills an empty directory with the files that the database lists as delivered, for an installation that was restored from a backup.
//
// The oldest files cannot be written if their events were pruned, or left out of the backup. Rewrite records them as removed, so that Verify
// accepts the directory. It returns the number of other files that it could not write, because their events are damaged or deleted.
// Verify reports these as missing.
func (s *Service) Rewrite(ctx context.Context) (missing int, err error) {
	if err := durable.Mkdir(s.config.Dir); err != nil {
		return 0, err
	}
	v, _ := s.verifier(ctx) // writing the digests reports the error
	r := Removed{Restored: true}
	// each calls do with the files of a kind.
	each := func(kind Kind, do func(*File) error) error {
		return s.config.Store.Files(ctx, 0, func(f *File) error {
			if f.Kind != kind {
				return nil
			}
			err := do(f)
			if errors.Is(err, errOtherContent) {
				missing, err = missing+1, nil
			}
			return err
		})
	}
	var kept time.Time // the earliest end of a log file that still has its events
	err = each(Log, func(f *File) error {
		if !f.Written { // the next delivery writes it
			return nil
		}
		covered, err := s.isCovered(ctx, v.expired, f)
		if err != nil {
			return err
		}
		pruned, empty, err := s.rewriteLog(ctx, f, covered || v.early.covers(f))
		switch {
		case empty: // its segments were removed before it was written
		case !pruned:
			if kept.IsZero() || f.Newest.Before(kept) {
				kept = f.Newest
			}
		case !kept.IsZero() && f.Oldest.After(kept) && !covered: // pruning and backups drop the oldest events first, so someone has deleted these
			return errOtherContent
		default:
			r.Until = max(r.Until, f.Digest)
		}
		return err
	})
	if err != nil {
		return missing, err
	}
	err = each(Digest, func(f *File) error {
		switch {
		case r.covers(f):
			return s.addIfCovered(ctx, &r, f)
		case f.Written:
			return s.writeFile(ctx, f)
		default:
			return nil
		}
	})
	if err != nil {
		return missing, err
	}
	return missing, s.finishRemoval(ctx, &r)
}

// rewriteLog writes a log file again, unless some of its events were pruned. excused is set if a signed
// record says that they may be gone.
func (s *Service) rewriteLog(ctx context.Context, f *File, excused bool) (pruned, empty bool, err error) {
	same, some, err := compareLog(ctx, s.config.Store, *f)
	if errors.Is(err, errSegment) {
		err = errors.Join(errOtherContent, err)
	}
	if err != nil {
		return false, false, err
	}
	expired := f.Oldest.Before(s.config.Now().Add(-Retention))
	if mayBePruned := !some || expired || excused; !same && mayBePruned {
		return true, false, nil
	}
	return false, !some, s.writeFile(ctx, f)
}

// absentSetting has the record of removed files with which a node begins an empty directory.
const absentSetting = "trail absent files"

// NoteAbsentFiles is for a restore to nodes, which write their files themselves. It prepares the
// record that Rewrite would leave about the files whose events are gone.
func (s *Service) NoteAbsentFiles(ctx context.Context) error {
	since, err := s.CompleteSince(ctx)
	if err != nil {
		return err
	}

	v, _ := s.verifier(ctx) // signing the record reports the error

	r := Removed{Restored: true}
	err = s.config.Store.Files(ctx, 0, func(f *File) error {
		gone := f.precedes(since)
		if gone && f.precedes(v.expired.boundary()) { // it may be newer than a boundary in the future
			covered, err := s.isCovered(ctx, v.expired, f)
			if err != nil {
				return err
			}
			gone = covered || v.early.covers(f) || f.precedes(s.config.Now().Add(-Retention))
		}

		switch {
		case !gone:
		case f.Kind == Digest: // it may list no file
			r.Until = max(r.Until, f.Seq)
		default:
			r.Until = max(r.Until, f.Digest)
		}
		return nil
	})
	if err != nil || r.Until == 0 {
		return err
	}

	if err := s.config.Store.Files(ctx, 0, func(f *File) error { return s.addIfCovered(ctx, &r, f) }); err != nil {
		return err
	}
	r.Removing = nil // a directory may get these files from an archive

	text, err := s.signRemoval(ctx, r)
	if err != nil {
		return err
	}
	return s.config.Store.PutSetting(ctx, absentSetting, text)
}

// addIfCovered adds a digest with its log files to a record that covers it.
func (s *Service) addIfCovered(ctx context.Context, r *Removed, digest *File) error {
	if digest.Kind != Digest || !r.covers(digest) {
		return nil
	}

	logs, err := s.config.Store.Listed(ctx, digest)
	r.remove(digest, logs)
	r.Last = digest.Path
	return err
}

// beginDirectory gives an empty directory the record of NoteAbsentFiles, if there is one.
func (s *Service) beginDirectory(ctx context.Context) error {
	// A node creates LogsDir at startup, so only its contents count.
	accounts, _ := os.ReadDir(filepath.Join(s.config.Dir, LogsDir)) // a delivery reports any failure
	_, err := os.Stat(filepath.Join(s.config.Dir, removedName))
	if len(accounts) > 0 || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	text, err := s.config.Store.Setting(ctx, absentSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fault.UnlessNoProof(err)
	}
	if err := durable.Mkdir(s.config.Dir); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(s.config.Dir, removedName), text)
}
