package catalog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/paging"
)

// EndingKey is a keys.Ending with the description and state of the key.
type EndingKey struct {
	keys.Ending
	Alias       string // the first one; empty if the caller may not list aliases
	Description string
	State       types.KeyState
	Lifetimes   []keys.Lifetime
	LastUse     keys.LastUse // zero if the key was not used since Tracked
	Tracked     time.Time    // zero if the caller may not read the last use
}

// EndingKeys is a part of the list of a Region's ending keys.
type EndingKeys struct {
	Keys []EndingKey
	// Hidden reports whether the caller may not describe some keys of this part.
	Hidden bool
	// Next is where the list continues; nil at its end.
	Next *keys.Ending
}

// EndingKeys reads up to limit of the caller's keys that end before a time, the next one first, and returns the keys that the caller may
// describe. The list continues after the given key, or begins if that is nil. A key with new imported material that expires before it is
// used may be on an earlier part than its time. The caller needs permission to list keys, which EndingKeys does not check.
func (s *Service) EndingKeys(ctx context.Context, call *operation.Call, after *keys.Ending, before time.Time, limit int) (EndingKeys, error) {
	found, err := s.Store.Ending(ctx, call.Scope, after, before, limit+1)
	if err != nil {
		return EndingKeys{}, exception.Internal("listing keys that end", err)
	}
	found, truncated := paging.Cut(found, limit)
	var all EndingKeys
	if truncated {
		all.Next = &found[limit-1]
	}
	for _, one := range found {
		k, err := s.Records.Key(ctx, keys.KeyRef{Scope: call.Scope, ID: one.KeyID})
		if errors.Is(err, fault.ErrNotFound) {
			continue // deleted meanwhile
		}
		if err != nil {
			return EndingKeys{}, exception.Internal("reading a key that ends", err)
		}
		at, ends := ends(k.Key)
		if !ends || at.After(before) {
			continue
		}
		may, err := s.Access.May(ctx, call, "DescribeKey", k)
		if err != nil {
			return EndingKeys{}, err
		}
		if !may {
			all.Hidden = true
			continue
		}
		one := EndingKey{Ending: keys.Ending{KeyID: k.ID, At: at}, Description: k.Description, State: s.Records.State(k.Key)}
		one.Lifetimes = k.Lifetimes()
		one.Alias = s.firstAlias(ctx, call, k.ID)
		if one.LastUse, one.Tracked, err = s.lastUse(ctx, call, k); err != nil {
			return EndingKeys{}, err
		}
		all.Keys = append(all.Keys, one)
	}
	slices.SortStableFunc(all.Keys, func(a, b EndingKey) int { return a.Compare(b.Ending) })
	return all, nil
}

// firstAlias returns "" on any error, so that a corrupted alias cannot hide a scheduled deletion.
func (s *Service) firstAlias(ctx context.Context, call *operation.Call, keyID string) string {
	if may, err := s.Access.May(ctx, call, "ListAliases", nil); err != nil || !may {
		return ""
	}

	aliases, err := s.Store.Aliases(ctx, call.Scope, keyID, "", 1)
	if err != nil || len(aliases) == 0 {
		return ""
	}
	return aliases[0].Name
}

// lastUse returns the last use of a key, and since when uses are known. Both are zero if the caller may not read them.
func (s *Service) lastUse(ctx context.Context, call *operation.Call, k *keys.Snapshot) (last keys.LastUse, tracked time.Time, err error) {
	may, err := s.Access.May(ctx, call, "GetKeyLastUsage", k)
	if err != nil || !may {
		return last, tracked, err
	}
	if last, tracked, err = s.Store.LastUse(ctx, k.Scope, k.ID); err != nil {
		return last, tracked, exception.Internal("reading the last use of a key", err)
	}
	if tracked.Before(k.Created) {
		tracked = k.Created
	}
	return last, tracked, nil
}

// ends reports whether k will be unusable, and when (Ending.At). The expiry of material that waits for a rotation does not count.
func ends(k *keys.Key) (at time.Time, ends bool) {
	if k.State == types.KeyStatePendingDeletion || k.State == types.KeyStatePendingReplicaDeletion {
		return k.DeletionDate, true
	}
	if _, validTo := k.Expiration(); validTo != nil {
		return *validTo, true
	}
	return time.Time{}, false
}

// Condition returns the condition of the keys in all accounts and Regions.
func (s *Service) Condition(ctx context.Context) (keys.Condition, error) {
	return s.Store.Condition(ctx)
}

// NextEndings returns the next deletion and the next expiry of each account.
func (s *Service) NextEndings(ctx context.Context) (keys.NextEndings, error) {
	return s.Store.NextEndings(ctx)
}

// ExpiringMaterial returns, by account, the key material lifetimes of the next limit keys whose
// imported key material expires before a time.
func (s *Service) ExpiringMaterial(ctx context.Context, before time.Time, limit int) (map[string][]keys.Lifetime, error) {
	expiring, err := s.Store.Expiring(ctx, before, limit)

	all := make(map[string][]keys.Lifetime)
	for _, k := range expiring {
		all[k.Scope.Account] = append(all[k.Scope.Account], k.Lifetimes()...)
	}
	return all, err
}
