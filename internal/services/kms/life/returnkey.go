package life

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// SavedKey is a key in a backup.
type SavedKey struct {
	Key *keys.Key
	// FirstCreated is the earliest creation time among the key and its related keys.
	FirstCreated   time.Time
	RelatedRegions []string
	Aliases        []keys.Alias
	// Grants are sorted by ID. A key with very many returns in parts, and MoreGrants is set for all
	// but the last.
	Grants     []keys.Grant
	MoreGrants bool
	// Corrupted has the IDs of key material that Return has removed from Key, because it does not open.
	Corrupted []string
}

// Return is the input of Service.Return.
type Return struct {
	SavedKey
	Selection
	// Obstacle is optional. It keeps a missing key from being added.
	Obstacle Obstacle
	// Event returns the audit event for a key. restored names the parts that it has received.
	Event  func(k *keys.Key, restored []string) *audit.Event
	DryRun bool
}

// Returned is the result of Service.Return.
type Returned struct {
	Merged
	Aliases, TakenAliases []string // names
	Grants                int
	AwaitsGrants          bool // the key's remaining grants must follow
}

var errRollBack = errors.New("kms: nothing to store")

// Return adds what the installation lacks of a key, in one transaction. It does not touch HSMs.
func (s *Service) Return(ctx context.Context, r Return) (result Returned, err error) {
	s.rewrap(&r.SavedKey)

	err = s.Records.ChangeFamily(ctx, nil, r.Key, func(tx keys.Tx, family []*keys.Key) (err error) {
		result = Returned{}
		if result.Merged, err = r.Merge(&r.SavedKey, family, s.Now()); err != nil {
			return err
		}
		if result.Added && r.Obstacle != "" {
			return r.Obstacle
		}

		changed, err := s.storeReturn(tx, &r, family, &result)
		if err == nil && (r.DryRun || !changed) {
			return errRollBack
		}
		return err
	}, r.touched())

	if err != nil && !errors.Is(err, errRollBack) {
		return Returned{}, err
	}
	if err == nil && r.Key.Imported() {
		s.Wake() // the key material may expire soon
	}
	return result, nil
}

// rewrap replaces saved.Key with a copy whose key material is under the newest secret of the root key.
func (s *Service) rewrap(saved *SavedKey) {
	saved.Key = cloneKey(saved.Key)

	for _, m := range saved.Key.Materials() {
		if !m.Present() {
			continue
		}

		var err error
		if m.Wrapped, err = s.Material.Default.Rewrap(saved.Key, m); err != nil {
			saved.Corrupted = append(saved.Corrupted, m.ID)
		}
	}
}

func (r *Return) touched() keys.Touched {
	t := keys.Touched{Labels: []keys.KeyRef{r.Key.Ref()}, Grants: refsOf(r.Key, r.Grants)}
	for _, a := range r.Aliases {
		t.Aliases = append(t.Aliases, keys.AliasRef{Scope: a.Scope, Name: a.Name})
	}
	return t
}

// refsOf returns one reference for each grantee.
func refsOf(k *keys.Key, grants []keys.Grant) (refs []keys.GrantRef) {
	seen := make(map[string]bool)
	for n := range grants {
		if handle := grants[n].Grantee.Handle(); !seen[handle] {
			seen[handle] = true
			refs = append(refs, k.GrantsTo(handle))
		}
	}
	return refs
}

// storeReturn stores result.Merged with its events, and completes result.
func (s *Service) storeReturn(tx keys.Tx, r *Return, family []*keys.Key, result *Returned) (changed bool, _ error) {
	if result.Key == nil {
		return false, nil
	}
	if err := storeMerged(tx, family, result.Merged, s.Now()); err != nil {
		return false, err
	}

	if result.Added {
		if err := returnAliases(tx, r.Aliases, result); err != nil {
			return false, err
		}
	}

	finished, err := returnGrants(tx, r, result)
	if err != nil {
		return false, err
	}

	events := r.events(result)
	for _, event := range events {
		if err := tx.AddEvent(event); err != nil {
			return false, err
		}
	}

	isKnown := func(m *keys.MaterialRecord) bool { return m.Known }
	if len(events) > 0 && slices.ContainsFunc(r.Key.Materials(), isKnown) {
		return true, tx.NoteKnownSecret(s.Now())
	}
	return len(events) > 0 || finished, nil
}

func storeMerged(tx keys.Tx, family []*keys.Key, m Merged, now time.Time) error {
	var changed []*keys.Key
	for _, gain := range m.Gains {
		changed = append(changed, gain.Key)
	}
	if m.Added {
		family = append(family, m.Key)
		changed = append(changed, m.Key)
	}
	if len(changed) == 0 {
		return nil
	}

	if err := updatePending(tx, family, changed...); err != nil {
		return err
	}
	for _, gain := range m.Gains {
		if err := tx.UpdateKey(gain.Key); err != nil {
			return err
		}
	}
	if !m.Added {
		return nil
	}

	if err := requireFormat(tx, m.Key.Format); errors.Is(err, fault.ErrUpgradeUnfinished) {
		return ErrOlderNodes
	} else if err != nil {
		return err
	}

	switch err := tx.ReinstateKey(m.Key, now); {
	case errors.Is(err, fault.ErrNotFound):
		return ErrNoKeyStore
	case errors.Is(err, fault.ErrExists) && m.Key.InExternalStore():
		return ErrExternalKeyInUse
	default:
		return err
	}
}

func returnAliases(tx keys.Tx, aliases []keys.Alias, result *Returned) error {
	for _, alias := range aliases {
		switch err := tx.InsertAlias(&alias); {
		case errors.Is(err, fault.ErrExists):
			result.TakenAliases = append(result.TakenAliases, alias.Name)
		case err != nil:
			return err
		default:
			result.Aliases = append(result.Aliases, alias.Name)
		}
	}
	return nil
}

// returnGrants adds grants only to a key that is returning from the same file. The cursor lets an
// interrupted return continue, without reviving the grants that have returned and were revoked since.
func returnGrants(tx keys.Tx, r *Return, result *Returned) (finished bool, _ error) {
	source := fmt.Sprint(r.Cutoff.File.Unix(), " ", result.Key.Created.UnixMilli(), " ")

	var cursor string
	if !result.Added {
		stored, err := tx.GrantCursor(r.Key.Ref())
		var isReturning bool
		if cursor, isReturning = strings.CutPrefix(stored, source); !isReturning || err != nil {
			return false, err
		}
	}

	for _, grant := range r.Grants {
		if grant.ID <= cursor {
			continue
		}
		cursor = grant.ID

		err := tx.InsertGrant(&grant)
		if err == nil {
			result.Grants++
		} else if !errors.Is(err, fault.ErrExists) {
			return false, err
		}
	}

	if result.AwaitsGrants = r.MoreGrants; result.AwaitsGrants {
		return false, tx.SetGrantCursor(r.Key.Ref(), source+cursor)
	}
	return true, tx.SetGrantCursor(r.Key.Ref(), "")
}

func (r *Return) events(result *Returned) (events []*audit.Event) {
	for _, gain := range result.Gains {
		var parts []string
		for _, id := range gain.MaterialIDs {
			parts = append(parts, "material "+id)
		}
		events = append(events, r.Event(gain.Key, parts))
	}

	var parts []string
	if result.Added {
		parts = append([]string{"key"}, result.Aliases...)
	}
	if result.Grants > 0 {
		parts = append(parts, fmt.Sprintf("grants: %d", result.Grants))
	}
	if len(parts) > 0 {
		events = append(events, r.Event(r.Key, parts))
	}
	return events
}

// AwaitDiscards waits until KMS has tried to remove the key material of deleted keys from their
// clusters. Until then, it is uncertain whether that key material stays.
func (s *Service) AwaitDiscards(ctx context.Context, refs []keys.KeyRef) error {
	const interval = 200 * time.Millisecond

	for {
		pending, err := s.Store.Discards(ctx, math.MaxInt32)
		if err != nil {
			return fault.UnlessNoProof(err) // no discard runs then, and Return checks again
		}
		if !slices.ContainsFunc(pending, func(k *keys.Key) bool { return slices.Contains(refs, k.Ref()) }) {
			return nil
		}

		s.Wake()
		if !delay.Sleep(ctx, interval) {
			return keys.ErrDiscardPending
		}
	}
}
