package keys

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

const (
	// pageOfAll is the number of keys that All reads at once.
	pageOfAll = 1000
	// fewMissing is the number of keys that are read faster one by one.
	fewMissing = 10
)

// All returns all keys of a scope in the order of their IDs. Keys that are created or deleted meanwhile may be missing, and
// those without a valid proof are.
func (s *Records) All(ctx context.Context, scope arn.Scope) (all []*Snapshot, err error) {
	for after := ""; ; {
		ids, err := s.store.Keys(ctx, scope, after, pageOfAll)
		if err == nil {
			err = s.warm(ctx, scope, after, ids)
		}
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			k, err := s.Key(ctx, KeyRef{scope, id})
			if errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrNoProof) {
				continue
			}
			if err != nil {
				return nil, err
			}
			all = append(all, k)
		}
		if len(ids) < pageOfAll {
			return all, nil
		}
		after = ids[len(ids)-1]
	}
}

// warm reads the keys that come after an ID into the cache, unless most are there. Multi-Region keys are read with their families, by Key.
func (s *Records) warm(ctx context.Context, scope arn.Scope, after string, ids []string) error {
	missing := make(map[string]uint64) // generations
	for _, id := range ids {
		if _, generation, ok := s.keys.Get(KeyRef{scope, id}); !ok && !strings.HasPrefix(id, MultiRegionPrefix) {
			missing[id] = generation
		}
	}
	if len(missing) <= fewMissing {
		return nil
	}
	read, err := s.store.KeyRecords(ctx, scope, after, len(ids))
	if err != nil {
		return err
	}
	for _, k := range read {
		generation, wanted := missing[k.ID]
		if !wanted {
			continue
		}
		prepared, err := s.Prepare(k, nil)
		if err != nil {
			return err
		}
		s.keys.Put(prepared.Ref(), prepared, generation)
	}
	return nil
}
