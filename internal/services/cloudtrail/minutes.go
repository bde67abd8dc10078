package cloudtrail

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/arn"
)

// MinutesRead is how far back Minutes reads. Backups have only these counts.
const MinutesRead = 24 * 60

// Minute counts the cryptographic calls in a scope's trail. Unlike KeyUse, it includes calls whose key was not found.
type Minute struct {
	Number                    int64 // since 1970
	Succeeded, Failed         int64
	FirstFailure, LastFailure int64 // in milliseconds since 1970; 0 if no call failed
}

const minuteLength = int64(time.Minute / time.Millisecond)

// MinuteOf returns the Minute.Number of a time.
func MinuteOf(t time.Time) int64 { return t.UnixMilli() / minuteLength }

// failed reports whether a call failed. The error of a dry run means that the call would have succeeded.
func (f *facts) failed() bool {
	return f.errorCode != "" && !strings.Contains(f.errorCode, "DryRunOperation")
}

// minuteCounts are sorted by Number, so that nodes write their rows in the same order.
type minuteCounts []Minute

// add counts a record, whose time is in milliseconds since 1970.
func (c *minuteCounts) add(ms int64, f *facts) {
	if !f.isUse() || f.errorCode != "" && !f.failed() {
		return
	}
	number := ms / minuteLength
	n, found := slices.BinarySearchFunc(*c, number, func(m Minute, number int64) int { return cmp.Compare(m.Number, number) })
	if !found {
		*c = slices.Insert(*c, n, Minute{Number: number})
	}
	m := &(*c)[n]
	if f.errorCode == "" {
		m.Succeeded++
		return
	}
	m.Failed++
	m.FirstFailure, m.LastFailure = min(cmp.Or(m.FirstFailure, ms), ms), max(m.LastFailure, ms)
}

// Minutes returns the minutes with calls among the MinutesRead that end with last, the oldest first. The counts up to uncounted may be too
// low; it is zero if all are complete.
func (s *Service) Minutes(ctx context.Context, scope arn.Scope, last int64) (all []Minute, uncounted time.Time, err error) {
	if err := s.CatchUp(ctx); err != nil {
		return nil, uncounted, err
	}
	if uncounted, err = s.uncountedUntil(ctx); err != nil {
		return nil, uncounted, err
	}
	if all, err = s.config.Store.Minutes(ctx, scope, last-MinutesRead+1, last); err != nil {
		return nil, uncounted, fmt.Errorf("cloudtrail: reading the calls by minute: %w", err)
	}
	return all, uncounted, nil
}

// uncountedUntil returns the time of the newest event in Store.Uncounted, or zero.
func (s *Service) uncountedUntil(ctx context.Context) (time.Time, error) {
	if more, err := s.indexEarlier(ctx); err != nil || !more {
		return time.Time{}, err
	}
	newest, err := s.config.Store.Uncounted(ctx, 1)
	if len(newest) == 0 {
		return time.Time{}, err
	}
	return newest[0].Last, err
}
