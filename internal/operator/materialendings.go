package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"keyward/internal/base/arn"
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

// nextKeyEndings returns the next deletion and the materialEnding of each account.
func (s *DoctorService) nextKeyEndings(ctx context.Context) (all []diagnosis.Ending, _ error) {
	next, err := s.Keys.Catalog.NextEndings(ctx)
	for account, date := range next.Deletions {
		date = s.targetOf(ctx, account).DeletionTime(date)
		all = append(all, inScope(arn.Scope{Account: account}, deletionEnding(anyKey, date))...)
	}
	if len(next.Expiries) == 0 {
		return all, err
	}

	now := s.Clock.Now()
	horizon := now.Add(diagnosis.EndingKinds[importedMaterial].Notice)
	expiring, expiringErr := s.Keys.Catalog.ExpiringMaterial(ctx, horizon, maxEndingKeys)

	for account, date := range next.Expiries {
		lifetimes := expiring[account]
		if len(lifetimes) == 0 { // it is beyond the horizon or the limit, or its key cannot be read
			lifetimes = []keys.Lifetime{{To: date}}
		}
		all = append(all, inScope(arn.Scope{Account: account}, materialEnding(anyKey, lifetimes, now))...)
	}
	return all, errors.Join(err, expiringErr)
}

// mostUrgent reduces the result of nextKeyEndings to one entry of each kind, for anyAccount.
func mostUrgent(all []diagnosis.Ending, now time.Time) []diagnosis.Ending {
	rank := func(e diagnosis.Ending) int {
		if now.Before(e.WarnFrom) {
			return 1
		}
		return 0
	}

	slices.SortFunc(all, func(a, b diagnosis.Ending) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(rank(a), rank(b)), a.End.Compare(b.End))
	})
	all = slices.CompactFunc(all, func(a, b diagnosis.Ending) bool { return a.Kind == b.Kind })
	return inScope(arn.Scope{Account: anyAccount}, all)
}
