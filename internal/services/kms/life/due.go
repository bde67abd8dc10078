package life

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

const (
	// dueInterval is the maximum time between searches for due keys. It is also the delay before failed changes are
	// retried.
	dueInterval = time.Minute
	dueBatch    = 100
)

// Wake makes Run search for due keys now, for example after the clock was advanced.
func (s *Service) Wake() { delay.Wake(s.Woken) }

// Run carries out due changes of keys until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var held map[string]bool
	for {
		began := s.Now()
		err := s.CatchUp(ctx)
		var unlogged error
		held, unlogged = s.logHeldBack(ctx, held)
		pause, later := s.nextPause(ctx, began)
		if err = errors.Join(err, unlogged, later); err != nil && ctx.Err() == nil {
			s.Log.Error("background key maintenance failed", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-s.Woken:
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// nextPause returns the time until the next change is due, at most dueInterval. It ignores changes that were due before
// began: CatchUp failed to carry them out.
func (s *Service) nextPause(ctx context.Context, began time.Time) (time.Duration, error) {
	now := s.Now()
	soon, err := s.Store.Due(ctx, now.Add(dueInterval), batchBehind(s.Horizon(ctx), now))
	if err != nil {
		return dueInterval, fmt.Errorf("kms: reading the next due keys: %w", err)
	}
	for _, k := range soon { // in order of their due time
		if due := k.Due(); due.After(began) {
			return due.Sub(now), nil
		}
	}
	return dueInterval, nil
}

// CatchUp carries out all due changes (Key.Due). Each change is one transaction with its event, so the next call
// continues after a crash.
func (s *Service) CatchUp(ctx context.Context) error {
	s.catching.Lock() // concurrent calls would both discard the same material, and one would report a failure
	defer s.catching.Unlock()
	if err := s.discardAll(ctx); err != nil {
		return err
	}
	var failed error
	for tries := 0; tries < keys.Attempts; {
		now, horizon := s.Now(), s.Horizon(ctx)
		due, err := s.Store.Due(ctx, now, batchBehind(horizon, now))
		if err != nil {
			return fmt.Errorf("kms: reading the due keys: %w", err)
		}
		var done, overtaken bool
		switch done, overtaken, failed = s.runAllDue(ctx, due, horizon); {
		case done: // the same key may have another due change
			tries = 0
		case overtaken:
			tries++
		default:
			return errors.Join(failed, s.discardAll(ctx))
		}
	}
	return errors.Join(failed, s.discardAll(ctx))
}

// runAllDue carries out one due change for each key. It reports whether any succeeded and whether any key had changed
// in the meantime. A failure for one key does not affect the others.
func (s *Service) runAllDue(ctx context.Context, due []*keys.Key, horizon time.Time) (done, overtaken bool, failed error) {
	for _, k := range due {
		switch err := s.runDue(ctx, k, horizon); {
		case errors.Is(err, errHeld):
		case err == nil:
			done = true
		case errors.Is(err, fault.ErrConflict) || errors.Is(err, errNotDue):
			overtaken = true
		default:
			failed = errors.Join(failed, err)
		}
	}
	return done, overtaken, failed
}

// errNotDue is returned if the key has changed and nothing is due any more.
var errNotDue = errors.New("kms: not due any more")

// runDue carries out one due change of k. The caller searches again for further changes, and after errNotDue or
// fault.ErrConflict.
func (s *Service) runDue(ctx context.Context, k *keys.Key, horizon time.Time) error {
	now := s.Now()
	switch gone := expiredMaterial(k, horizon); {
	case isDue(k.DeletionDate, horizon):
		return s.delete(ctx, k, horizon)
	case isDue(k.Settles, now):
		return s.endTransient(ctx, k)
	case gone != nil:
		return s.expire(ctx, k, gone.ID)
	case ends(k, now): // no rotation either, which might make expired material the current one
		return errHeld
	case k.RotationAllowed() && (isDue(k.Rotation.Started, now) || isDue(k.Rotation.Next, now)):
		return s.rotate(ctx, k)
	default: // the clock was set back
		return errNotDue
	}
}

// isDue reports whether a due time has passed. The zero time is never due.
func isDue(due, now time.Time) bool { return !due.IsZero() && !due.After(now) }

// DueKind is the kind that wakeAll passes to Tx.Replaces. It names no record.
const DueKind = "due"

// wakeAll makes Run search for due keys in all processes, of which only one may carry out due changes. This process must also call
// Wake after the transaction.
func wakeAll(tx keys.Tx) error { return tx.Replaces(DueKind, "") }
