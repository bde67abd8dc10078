package operator

import (
	"context"
	"slices"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/keys"
)

const (
	importedMaterial = "imported-material" // a key of diagnosis.EndingKinds
	anyKey           = "a KMS key elsewhere in this installation"
)

// materialEnding returns the entry for the next key material whose warning has begun, or else for
// the next one to expire. Short-lived key material therefore does not hide another one's warning.
func materialEnding(key string, lifetimes []keys.Lifetime, now time.Time) []diagnosis.Ending {
	if len(lifetimes) == 0 {
		return nil
	}

	var all []diagnosis.Ending
	for _, l := range lifetimes {
		all = append(all, diagnosis.NewEnding(importedMaterial, "The imported key material of "+key, l.From, l.To))
	}
	slices.SortFunc(all, func(a, b diagnosis.Ending) int { return a.End.Compare(b.End) })

	for _, e := range all {
		if !now.Before(e.WarnFrom) {
			return []diagnosis.Ending{e}
		}
	}
	return all[:1]
}

// nextMaterialEnding returns the materialEnding of the whole installation. next is the earliest
// expiry, or zero if there is none.
func (s *DoctorService) nextMaterialEnding(ctx context.Context, next time.Time) ([]diagnosis.Ending, error) {
	if next.IsZero() {
		return nil, nil
	}

	now := s.Clock.Now()
	horizon := now.Add(diagnosis.EndingKinds[importedMaterial].Notice)
	lifetimes, err := s.Keys.Catalog.ExpiringMaterial(ctx, horizon, maxEndingKeys)
	if len(lifetimes) == 0 { // it is beyond the horizon, or its key cannot be read
		lifetimes = []keys.Lifetime{{To: next}}
	}
	return materialEnding(anyKey, lifetimes, now), err
}
