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
		page, err := s.Page(ctx, scope, after, pageOfAll)
		if err != nil {
			return nil, err
		}
		for _, err := range page.Unreadable {
			if !errors.Is(err, fault.ErrNoProof) {
				return nil, err
			}
		}

		all = append(all, page.Keys...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}

// Page is a part of a scope's keys.
type Page struct {
	Keys       []*Snapshot // in the order of their IDs
	Unreadable []error     // one for each key that is missing from Keys
	Next       string      // the ID after which the next page begins; empty on the last page
}

// Page reads up to limit keys with IDs greater than after. It omits keys that are deleted meanwhile.
func (s *Records) Page(ctx context.Context, scope arn.Scope, after string, limit int) (page Page, _ error) {
	ids, err := s.store.Keys(ctx, scope, after, limit)
	if err != nil {
		return page, err
	}
	if err := s.warm(ctx, scope, after, ids); err != nil && !errors.Is(err, fault.ErrDamaged) {
		return page, err
	}

	for _, id := range ids {
		switch k, err := s.Key(ctx, KeyRef{scope, id}); {
		case err == nil:
			page.Keys = append(page.Keys, k)
		case !errors.Is(err, fault.ErrNotFound):
			page.Unreadable = append(page.Unreadable, err)
		}
	}

	if len(ids) == limit {
		page.Next = ids[limit-1]
	}
	return page, ctx.Err()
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
		if prepared, err := s.Prepare(k, nil); err == nil { // Key reports the error
			s.keys.Put(prepared.Ref(), prepared, generation)
		}
	}
	return nil
}

// AliasesOfAll is AliasesOf for keys of one scope, in the order of their IDs. It omits corrupted aliases,
// so the result is only for display.
func (s *Records) AliasesOfAll(ctx context.Context, all []*Snapshot) ([][]string, error) {
	names := make([][]string, len(all))

	for first := 0; first < len(all); first += pageOfAll {
		end := min(first+pageOfAll, len(all))
		if err := s.fillAliases(ctx, all[first:end], names[first:end]); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// fillAliases reads the aliases of a page of keys with one query, unless all are in the cache.
func (s *Records) fillAliases(ctx context.Context, page []*Snapshot, names [][]string) error {
	generations := make(map[int]uint64) // of the keys that the cache lacks
	for n, k := range page {
		cached, generation, ok := s.labels.Get(k.Ref())
		if names[n] = cached; !ok {
			generations[n] = generation
		}
	}
	if len(generations) == 0 {
		return nil
	}

	read, err := s.store.AliasesOfKeys(ctx, page[0].Scope, page[0].ID, page[len(page)-1].ID)
	if fault.UnlessNoProof(err) != nil {
		return err
	}
	complete := err == nil // policies are evaluated with the cache, and a Deny may name a corrupted alias

	byKey := make(map[string][]string)
	for _, a := range read {
		byKey[a.KeyID] = append(byKey[a.KeyID], a.Name)
	}
	for n, generation := range generations {
		if names[n] = byKey[page[n].ID]; complete {
			s.labels.Put(page[n].Ref(), names[n], generation)
		}
	}
	return nil
}
