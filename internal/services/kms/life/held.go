package life

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"keyward/internal/services/kms/keys"
)

// errHeld is returned for a key whose destruction is due by the clock, but not by Service.Horizon.
var errHeld = errors.New("kms: due after the horizon")

// ends reports whether the key or some of its material is to be destroyed by a time.
func ends(k *keys.Key, by time.Time) bool {
	return isDue(k.DeletionDate, by) || expiredMaterial(k, by) != nil
}

// batchBehind returns how many due keys to read at once. While the horizon is behind, keys that it holds back would fill any batch.
func batchBehind(horizon, now time.Time) int {
	if horizon.Before(now) {
		return math.MaxInt32
	}
	return dueBatch
}

// HeldBack returns the keys of all scopes that would be deleted or lose material now, if the horizon were not behind the clock.
func (s *Service) HeldBack(ctx context.Context) ([]*keys.Key, error) {
	now, horizon := s.Now(), s.Horizon(ctx)
	if !horizon.Before(now) {
		return nil, nil
	}
	due, err := s.Store.Due(ctx, now, math.MaxInt32)
	if err != nil {
		return nil, fmt.Errorf("kms: reading the due keys: %w", err)
	}
	return slices.DeleteFunc(due, func(k *keys.Key) bool { return !ends(k, now) || ends(k, horizon) }), nil
}

// logHeldBack logs the keys that are held back and not in logged. It returns the ARNs of all that are held back.
func (s *Service) logHeldBack(ctx context.Context, logged map[string]bool) (map[string]bool, error) {
	held, err := s.HeldBack(ctx)
	if err != nil {
		return logged, err
	}
	all := make(map[string]bool, len(held))
	for _, k := range held {
		if all[k.ARN()] = true; !logged[k.ARN()] {
			s.Log.Warn(`the clock may be wrong, so a key or its material is not destroyed yet: see "keyward clock show"`, "key", k.ARN())
		}
	}
	return all, nil
}
