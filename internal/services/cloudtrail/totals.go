package cloudtrail

import (
	"context"
	"fmt"
	"sync"
	"time"

	"keyward/internal/base/arn"
)

// keepTotals is how long the total of a past day is used again. Summing it up reads a row for each key that was used, and it changes
// only when a node that was down packs its last events.
const keepTotals = time.Hour

// DayTotals returns the total of each day from one to another, both inclusive, the oldest first, and since when uses are counted.
func (s *Service) DayTotals(ctx context.Context, scope arn.Scope, first, last int64) (all []DayTotal, since time.Time, err error) {
	now := s.config.Now()
	if err := s.CatchUp(ctx); err != nil {
		return nil, since, err
	}
	if since, err = s.countedSince(ctx); err != nil {
		return nil, since, err
	}

	slot, err := s.summing.Acquire(ctx)
	if err != nil {
		return nil, since, err
	}
	defer slot.Release()

	kept := s.totals.at(now)
	for day := first; day <= last; day++ { // a query for each day keeps them short, also with many keys
		key := scopedDay{scope, day}
		if total, ok := kept.Load(key); ok {
			all = append(all, total.(DayTotal))
			continue
		}
		total, err := s.config.Store.DayTotal(ctx, scope, day)
		if err != nil {
			return nil, since, fmt.Errorf("cloudtrail: summing up the uses of keys: %w", err)
		}
		// Empty days cost nothing to read, and callers can name any Region.
		if complete := day > DayOf(since) && day < DayOf(now.Add(-keepTotals)); complete && total.Succeeded+total.Refused > 0 {
			kept.Store(key, total)
		}
		all = append(all, total)
	}
	return all, since, nil
}

type scopedDay struct {
	scope arn.Scope
	day   int64
}

// keptTotals has the totals of past days.
type keptTotals struct {
	mu    sync.Mutex
	began time.Time
	byDay *sync.Map // from scopedDay to DayTotal
}

// at returns the totals that are recent enough.
func (k *keptTotals) at(now time.Time) *sync.Map {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byDay == nil || now.Sub(k.began).Abs() >= keepTotals {
		k.began, k.byDay = now, new(sync.Map)
	}
	return k.byDay
}
