package cloudtrail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"keyward/internal/base/fault"
)

// A time alone cannot say which events have expired. If the clock was ahead, the boundary is in the
// future, and would excuse the loss of all events until then. So each time is signed together with
// the files that existed. The chain of digests identifies these, because its order is signed, and
// its times grow even if the clock goes back.

// expiry says that the database may lack the events of some files. It is stored.
type expiry struct {
	Before time.Time `json:"before"`
	// Chains has the end of each scope's newest digest, by chainOf.
	Chains map[string]time.Time `json:"chains,omitempty"`
	// Undigested has the paths of the log files that were in no digest.
	Undigested []string `json:"undigested,omitempty"`

	allFiles bool // release 0.11.0 stored only the time
}

func chainOf(digest *File) string { return digest.Scope.Account + "/" + digest.Scope.Region }

// expiries has several elements only after the clock has gone back, or after a restore.
type expiries []expiry

// UnmarshalJSON also reads a plain time.
func (all *expiries) UnmarshalJSON(text []byte) error {
	var before time.Time
	if json.Unmarshal(text, &before) == nil {
		*all = expiries{{Before: before, allFiles: true}}
		return nil
	}
	return json.Unmarshal(text, (*[]expiry)(all))
}

// boundary returns the latest time, or zero.
func (all expiries) boundary() (latest time.Time) {
	for _, e := range all {
		latest = later(latest, e.Before)
	}
	return latest
}

func (all expiries) lackFiles() bool { return len(all) == 1 && all[0].allFiles }

// cover reports whether the events of f may be gone. digest lists f, is f, or is nil.
func (all expiries) cover(f, digest *File) bool {
	return slices.ContainsFunc(all, func(e expiry) bool {
		inChain := digest != nil && !digest.End.After(e.Chains[chainOf(digest)])
		existed := e.allFiles || inChain || slices.Contains(e.Undigested, f.Path)
		return existed && f.precedes(e.Before)
	})
}

// with adds an expiry, which takes over the files of those that are not later. A later one never
// gets new files, unless it has no list yet.
func (all expiries) with(next expiry) (result expiries) {
	merged := expiry{Before: next.Before.UTC(), Chains: map[string]time.Time{}}
	merged.addFiles(next)

	for _, e := range all {
		if e.allFiles {
			e = expiry{Before: e.Before, Chains: maps.Clone(next.Chains), Undigested: next.Undigested}
		}

		if e.Before.After(next.Before) {
			result = append(result, e)
		} else {
			merged.addFiles(e)
		}
	}
	return append(result, merged)
}

func (e *expiry) addFiles(from expiry) {
	for chain, end := range from.Chains {
		e.Chains[chain] = later(e.Chains[chain], end)
	}

	e.Undigested = append(e.Undigested, from.Undigested...)
	slices.Sort(e.Undigested)
	e.Undigested = slices.Compact(e.Undigested)
}

// newExpiry returns an expiry with the files that exist now. It reads the whole list of files.
func (s *Service) newExpiry(ctx context.Context, before time.Time) (expiry, error) {
	e := expiry{Before: before, Chains: map[string]time.Time{}}

	err := s.config.Store.Files(ctx, 0, func(f *File) error {
		if f.Kind == Digest {
			e.Chains[chainOf(f)] = later(e.Chains[chainOf(f)], f.End.UTC())
		} else if f.Written && f.Digest == 0 && f.precedes(before) {
			e.Undigested = append(e.Undigested, f.Path)
		}
		return nil
	})
	if err != nil {
		return expiry{}, fmt.Errorf("cloudtrail: listing the files whose events expire: %w", err)
	}
	return e, nil
}

// isCovered is expiries.cover with the digest that the database names.
func (s *Service) isCovered(ctx context.Context, all expiries, f *File) (bool, error) {
	switch {
	case !f.precedes(all.boundary()):
		return false, nil
	case f.Kind == Digest:
		return all.cover(f, f), nil
	}

	digest, err := s.config.Store.File(ctx, f.Digest)
	if errors.Is(err, fault.ErrNotFound) {
		return all.cover(f, nil), nil
	}
	return err == nil && all.cover(f, digest), err
}

// coversAll reports whether Verify would accept that the segments are gone.
func (s *Service) coversAll(ctx context.Context, all expiries, segments []*Segment) (bool, error) {
	checked := map[int64]bool{0: true} // nothing is compared with a segment that is in no file

	for _, segment := range segments {
		if checked[segment.File] {
			continue
		}
		checked[segment.File] = true

		f, err := s.config.Store.File(ctx, segment.File)
		if err != nil {
			return false, err
		}
		if covered, err := s.isCovered(ctx, all, f); !covered {
			return false, err
		}
	}
	return true, nil
}

// expire makes sure that the stored expiries, current, cover some segments before a time. A list of
// files reaches to the present, so the next one is needed only after Limits.Days.
func (s *Service) expire(
	ctx context.Context, current expiries, segments []*Segment, before time.Time,
) (expiries, error) {
	if covered, err := s.coversAll(ctx, current, segments); covered || err != nil {
		return current, err
	}

	next := expiry{Before: before}
	covered, err := s.coversAll(ctx, current.with(next), segments)
	if err == nil && !covered {
		next, err = s.newExpiry(ctx, before)
	}
	if err != nil {
		return nil, err
	}

	return current.with(next), s.config.Store.ChangeSettings(ctx, nil, func(tx WritableSettings) error {
		return s.addExpiry(ctx, tx, next)
	})
}

// upgradeBoundary adds the files to a boundary that has only a time. It reports false while older
// nodes run, because they could not read the result.
func (s *Service) upgradeBoundary(ctx context.Context) (done bool, err error) {
	if s.boundaryUpgraded.Load() {
		return true, nil
	}
	if older, err := s.config.OlderNodes(ctx); older || err != nil {
		return false, err
	}

	current, err := s.expiries(ctx, s.config.Store)
	if err == nil && current.lackFiles() {
		err = s.NoteMissing(ctx, current.boundary())
	}
	s.boundaryUpgraded.Store(err == nil)
	return err == nil, err
}
