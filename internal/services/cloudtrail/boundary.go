package cloudtrail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"keyward/internal/base/fault"
)

// The boundary is the time before which the database may lack events although Retention has not
// passed, because of Limits.Days or a restore. Everything that notices missing events compares them
// with the boundary and never with the limits, which can be raised again.
//
// The boundary is signed before anything is pruned, and only moves forwards. It is separate from
// Early, because log files stay.

// boundarySetting has the boundary as a signedSetting with expiries.
const boundarySetting = "trail expired before"

// boundaryStep is how far the boundary moves at once. It follows the events instead of the clock,
// so that a few days with a wrong date do not move it into the future.
const boundaryStep = time.Hour

// readExpiries returns nil if there is no boundary.
func readExpiries(ctx context.Context, settings Settings, keys []PublicKey) (expiries, error) {
	text, err := settings.Setting(ctx, boundarySetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var all expiries
	key, err := verifySetting(keys, boundarySetting, text, &all)
	if err != nil || key.Retired && all.boundary().After(key.To) {
		return nil, errBadSignature
	}
	return all, nil
}

// expiries treats a forged or corrupted setting as absent. Verify reports it.
func (s *Service) expiries(ctx context.Context, settings Settings) (expiries, error) {
	if _, err := settings.Setting(ctx, boundarySetting); errors.Is(err, fault.ErrNotFound) {
		return nil, nil // there is nothing to verify, so the signing key is not needed
	}

	keys, err := ProvenKeys(ctx, settings, s.config.Sealer)
	if err != nil {
		return nil, err
	}

	all, err := readExpiries(ctx, settings, keys)
	if errors.Is(err, errBadSignature) {
		err = nil
	}
	return all, fault.UnlessNoProof(err)
}

// claimedBoundary does not verify the signature. It is for callers that only become more cautious.
func (s *Service) claimedBoundary(ctx context.Context) (time.Time, error) {
	text, err := s.config.Store.Setting(ctx, boundarySetting)
	if errors.Is(err, fault.ErrNotFound) {
		return time.Time{}, nil
	}

	var all expiries
	_, _ = decodeSetting(text, &all) // Verify reports it
	return all.boundary(), err
}

func (s *Service) addExpiry(ctx context.Context, tx WritableSettings, next expiry) error {
	current, err := s.expiries(ctx, tx)
	if err != nil {
		return err
	}
	return s.putSigned(ctx, tx, boundarySetting, current.with(next))
}

// precedes reports whether all events of a log file, or of a digest's log files, are before a time.
func (f *File) precedes(boundary time.Time) bool {
	if f.Kind == Digest {
		return !f.End.Add(time.Second).After(boundary) // End is truncated
	}
	return f.Newest.Before(boundary)
}

// NoteMissing records that a restored database lacks the events before a time.
func (s *Service) NoteMissing(ctx context.Context, before time.Time) error {
	if _, err := s.openSigner(ctx, math.MaxInt64); err != nil { // creates the first key
		return err
	}

	missing, err := s.newExpiry(ctx, before)
	if err != nil {
		return err
	}
	return s.config.Store.ChangeSettings(ctx, nil, func(tx WritableSettings) error {
		return s.addExpiry(ctx, tx, missing)
	})
}

// cutoff returns the time before which events are too old.
func (l Limits) cutoff(now time.Time) time.Time { return now.Add(-l.Period()).Truncate(boundaryStep) }

// pruneEarly is prune for Limits.Days. It either deletes segments or moves the boundary.
func (s *Service) pruneEarly(ctx context.Context) (more bool, err error) {
	limits, err := s.limitsForPruning(ctx)
	if err != nil {
		return false, err
	}
	if upgraded, err := s.upgradeBoundary(ctx); !upgraded || limits.Period() >= Retention {
		return false, err
	}
	if allowed, err := s.mayPruneEarly(ctx, limits); !allowed {
		return false, err
	}

	archived := func(before time.Time, limit int) ([]*Segment, error) {
		old, err := s.config.Store.Archived(ctx, before, s.config.Dir == "", limit)
		if err != nil {
			return nil, err
		}
		return s.withoutUnread(ctx, limits, old)
	}
	oldest, err := archived(limits.cutoff(s.config.Now()), 1)
	if err != nil || len(oldest) == 0 {
		return false, err
	}
	cutoff := limits.cutoff(s.config.Horizon(ctx))
	if !oldest[0].Last.Before(cutoff) {
		return false, nil
	}

	expired, err := s.expiries(ctx, s.config.Store)
	if err != nil {
		return false, err
	}
	boundary := expired.boundary()
	before := earlier(boundary, cutoff)

	more, err = s.pruneSome(ctx, func() ([]*Segment, error) {
		old, err := archived(before, pruneAtOnce)
		if err == nil {
			expired, err = s.expire(ctx, expired, old, before)
		}
		return old, err
	})
	if more || err != nil || !boundary.Before(cutoff) {
		return more, err
	}

	next := later(boundary, oldest[0].Last).Truncate(boundaryStep).Add(boundaryStep)
	return true, s.config.Store.ChangeSettings(ctx, nil, func(tx WritableSettings) error {
		if current, err := s.readLimits(ctx, tx); err != nil || !current.Changed.Equal(limits.Changed) {
			return err // an operator may just have raised the limit
		}
		return s.addExpiry(ctx, tx, expiry{Before: next})
	})
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// verifiedLimits saves verifying the same setting in every round.
type verifiedLimits struct {
	text []byte
	Limits
}

// limitsForPruning returns zero in place of untrusted limits, which the doctor reports.
func (s *Service) limitsForPruning(ctx context.Context) (Limits, error) {
	text, err := s.config.Store.Setting(ctx, LimitsSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return Limits{}, nil
	}

	last := s.verified.Load()
	if err != nil || last == nil || !bytes.Equal(last.text, text) {
		limits, err := s.Limits(ctx)
		if errors.Is(err, ErrUntrustedLimits) {
			return Limits{}, nil
		}
		if err != nil {
			return Limits{}, fmt.Errorf("cloudtrail: reading the retention limits: %w", err)
		}

		last = &verifiedLimits{text, limits}
		s.verified.Store(last)
	}

	s.witness.note(last.Changed)
	return last.Limits, nil
}

// mayPruneEarly reports whether this process has written the files of the old events, or no process
// is going to.
func (s *Service) mayPruneEarly(ctx context.Context, limits Limits) (bool, error) {
	if s.config.Dir != "" {
		s.delivering.Lock()
		defer s.delivering.Unlock()

		return !s.config.Shared || s.config.Now().Sub(s.compared) < 2*copyEvery, nil
	}

	if limits.Unfiled.IsZero() {
		return false, nil
	}
	extent, err := s.config.Store.Extent(ctx)
	return err == nil && limits.AcceptsLoss(extent), err
}

// AcceptsLoss reports whether events expire that are in no log file.
func (l Limits) AcceptsLoss(e Extent) bool { return e.LastFile.Before(l.Unfiled) }
