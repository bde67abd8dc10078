package cloudtrail

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"keyward/internal/base/fault"
)

// earlySetting has an Early as a signedRemoval. It is stored before anything is removed. So the removal of files needs no free space, and
// Verify misses nothing after an interruption.
const earlySetting = "trail removed before"

// Early says what an operator removes: the files that were delivered before a time with their events, and the older events in no file.
type Early struct {
	Before time.Time `json:"before"`
	Until  int64     `json:"until"` // the greatest File.Seq at the removal; later files stay, even if Before was in the future
}

// covers tests the time in a file's path, which digests sign, and the more exact one in the database. f may be nil.
func (e Early) covers(f *File) bool {
	if f == nil || f.Seq > e.Until || !f.End.Before(e.Before) {
		return false
	}
	_, _, named, ok := readPath(f.Path)
	return ok && named.Before(e.Before)
}

// PlanEarly returns the removal for a time, or the last removal if that has a later time. It changes nothing.
func (s *Service) PlanEarly(ctx context.Context, before time.Time) (Early, error) {
	v, err := s.verifier(ctx)
	if err != nil || v.early.Before.After(before) {
		return v.early, err
	}
	e := Early{Before: before.UTC()}
	err = s.config.Store.Files(ctx, 0, func(f *File) error { e.Until = f.Seq; return nil })
	return e, err
}

// RemoveEarly removes events, and files in Config.Dir. Nodes remove their own files. record must store a setting together with the removal's
// event. No other method may run meanwhile.
func (s *Service) RemoveEarly(ctx context.Context, e Early, record func(setting string, value []byte) error) error {
	signed, err := s.signRemoval(ctx, e)
	if err == nil {
		err = record(earlySetting, signed)
	}
	var unremoved error
	if err == nil && s.config.Dir != "" {
		unremoved = s.removeFiles(ctx, e)
	}
	// Waiting events are packed, which stores the last uses of their keys. That needs space, so it ends as soon as it yields no old segment.
	for packed := false; err == nil; {
		var old []*Segment
		old, err = s.config.Store.Removable(ctx, e, pruneAtOnce)
		if done := packed && len(old) == 0; done || err != nil {
			break
		}
		if packed = len(old) == 0; packed {
			s.packSize = retryBytes
			_, err = s.packSome(ctx)
		} else {
			err = s.pruneSegments(ctx, old)
		}
	}
	return errors.Join(err, unremoved)
}

// removeFiles removes the files that e covers, unless it has tried that already.
func (s *Service) removeFiles(ctx context.Context, e Early) error {
	if e == s.swept {
		return nil
	}
	var paths []string
	err := s.config.Store.Files(ctx, 0, func(f *File) error {
		if !e.covers(f) {
			return nil
		}
		if there, _ := s.has(f); there { // Verify reports unreadable files
			paths = append(paths, f.Path, sidecar(f.Path))
		}
		return nil
	})
	if err == nil {
		s.swept = e
	}
	return errors.Join(err, s.removePaths(paths))
}

// readEarly sets v.early and v.expired. A setting that no key proves is a finding.
func (v *verifier) readEarly(ctx context.Context) error {
	if err := v.readBoundary(ctx); err != nil {
		return err
	}

	text, err := v.Store.Setting(ctx, earlySetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	var signed signedRemoval
	var e Early
	proven := json.Unmarshal(text, &signed) == nil && json.Unmarshal(signed.Removed, &e) == nil && v.proves(&signed, text, 0) == nil
	retired := slices.IndexFunc(v.Keys, func(k PublicKey) bool { return k.Fingerprint == signed.Fingerprint && k.Retired })
	if outdated := retired >= 0 && e.Before.After(v.Keys[retired].To); !proven || outdated {
		v.addFinding("", "forged: the database's record of removed events has no valid signature")
	} else {
		v.early, v.mayRemove = e, retired < 0
	}
	return nil
}

// forgiveEarly drops the findings that RemoveEarly has caused, and reports whether none remain.
func (v *verifier) forgiveEarly() bool {
	v.report.Findings = slices.DeleteFunc(v.report.Findings, func(f Finding) bool {
		_, err := os.Lstat(v.file(f.Path))
		caused := errors.Is(err, fs.ErrNotExist) || f.What == otherEvents // a node may still have the file
		return caused && v.early.covers(v.known[withoutSidecar(f.Path)])
	})
	return len(v.report.Findings) == 0
}
