package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
)

// Touched lists the records that a change may replace or delete.
type Touched struct {
	keys    []KeyRef
	Aliases []AliasRef
	Labels  []KeyRef // keys whose aliases change
	Grants  []GrantRef
}

// OneKey returns Touched for a change of one key.
func OneKey(k *Key) Touched { return Touched{keys: []KeyRef{{k.Scope, k.ID}}} }

// Attempts limits how often a change is tried while others change the same record.
const Attempts = 10

// Change runs fn in a transaction and stores the event with it. fn may run several times and must read the current
// records each time.
func (s *Records) Change(ctx context.Context, event *audit.Event, t Touched, fn func(Tx) error) (err error) {
	s.begin(t)
	defer func() { s.end(t, err == nil) }()
	return event.Retry(Attempts, fault.ErrConflict, func() error {
		return s.store.Change(ctx, event, func(tx Tx) error {
			if err := fn(tx); err != nil {
				return err
			}
			return t.log(tx)
		})
	})
}

func (s *Records) begin(t Touched) {
	each(t.keys, func(k KeyRef) { s.keys.begin(k); s.owners.begin(k.inAnyAccount()) })
	each(t.Aliases, s.aliases.begin)
	each(t.Labels, s.labels.begin)
	each(t.Grants, func(g GrantRef) { s.grants.begin(g); s.holders.begin(g.ofKey()) })
}

func (s *Records) end(t Touched, completed bool) {
	for _, k := range t.keys {
		s.keys.end(k, completed)
		s.owners.end(k.inAnyAccount(), completed)
	}
	each(t.Aliases, func(a AliasRef) { s.aliases.end(a, completed) })
	each(t.Labels, func(k KeyRef) { s.labels.end(k, completed) })
	each(slices.Concat(t.keys, t.Labels), s.preloader.noteKey)
	for _, g := range t.Grants {
		s.grants.end(g, completed)
		s.holders.end(g.ofKey(), completed)
		if completed {
			s.addGrantee(g)
		}
		s.preloader.noteGrants(g)
	}
}

func each[Ref any](all []Ref, do func(Ref)) {
	for _, ref := range all {
		do(ref)
	}
}

// Edit changes k. It may add members to the event's response, which already contains keyId.
type Edit func(k *Key, response *audit.Members) error

// Alter changes a key that the caller may change. It checks the key's state before the transaction and again in it.
func (s *Records) Alter(ctx context.Context, call *operation.Call, op string, seen *Snapshot, change Edit) (*Key, error) {
	if err := s.CheckState(op, seen.Key); err != nil {
		return nil, err
	}
	var changed Key
	err := s.Change(ctx, call.Event, OneKey(seen.Key), func(tx Tx) error {
		current, err := tx.Key(seen.Scope, seen.ID)
		if errors.Is(err, fault.ErrNotFound) {
			return exception.KeyNotFound(seen.Scope, seen.ID)
		}
		if err != nil {
			return err
		}
		if err := s.CheckState(op, current); err != nil {
			return err
		}
		changed = *current
		call.Event.Response.Add("keyId", seen.ARN)
		if err := change(&changed, &call.Event.Response); err != nil {
			return err
		}
		return tx.UpdateKey(&changed)
	})
	if err != nil {
		return nil, exception.Internal("changing a key", err)
	}
	return &changed, nil
}

// Related multi-Region keys form a family. They are separate records that share ID, material, spec, usage, origin and
// rotation (AWS KMS Developer Guide, "Shared properties of multi-Region keys"), and also the Format. A change of a shared property updates
// all of them in one transaction. A single-Region key is a family of one.

// errGrown is returned if a key has joined the family since its members were read to invalidate their cached copies.
var errGrown = errors.New("kms: the family has a new member")

// ChangeFamily runs a change of k's family in a transaction that also stores the event. fn gets the current keys sorted
// by Region, or none if k was deleted. It may run several times. more lists other records that fn changes, and keys that join the
// family.
func (s *Records) ChangeFamily(
	ctx context.Context, event *audit.Event, k *Key, fn func(tx Tx, family []*Key) error, more Touched,
) error {
	return event.Retry(Attempts, errGrown, func() error {
		t, err := s.members(ctx, k)
		if err != nil {
			return err
		}
		t = Touched{append(t.keys, more.keys...), more.Aliases, more.Labels, more.Grants}
		return s.Change(ctx, event, t, func(tx Tx) error {
			family, err := family(tx, k)
			if err != nil {
				return err
			}
			for _, member := range family {
				if !slices.Contains(t.keys, KeyRef{member.Scope, member.ID}) {
					return errGrown
				}
			}
			return fn(tx, family)
		})
	})
}

// members returns the keys of k's family.
func (s *Records) members(ctx context.Context, k *Key) (Touched, error) {
	t := OneKey(k)
	if !k.MultiRegion() {
		return t, nil
	}
	related, err := s.store.Related(ctx, k.Scope.Account, k.ID)
	if err != nil {
		return t, fmt.Errorf("kms: reading the related keys of %s: %w", k.ARN(), err)
	}
	for _, r := range related {
		if r.Scope != k.Scope {
			t.keys = append(t.keys, KeyRef{r.Scope, r.ID})
		}
	}
	return t, nil
}

// family reads k's family in a transaction.
func family(tx Tx, k *Key) ([]*Key, error) {
	if k.MultiRegion() {
		return tx.Related(k.Scope.Account, k.ID)
	}
	current, err := tx.Key(k.Scope, k.ID)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	return []*Key{current}, err
}

// MemberIn returns the key of the family in k's Region, or nil.
func MemberIn(family []*Key, k *Key) *Key {
	for _, member := range family {
		if member.Scope == k.Scope {
			return member
		}
	}
	return nil
}

// familyEdit changes k, which the caller stores. If it changes other keys of the family, it must store them with tx. It
// may add members to the event's response, which already contains keyId.
type familyEdit func(tx Tx, k *Key, family []*Key, response *audit.Members) error

// AlterFamily is like Alter, for changes that affect related keys.
func (s *Records) AlterFamily(ctx context.Context, call *operation.Call, op string, seen *Snapshot, change familyEdit) (*Key, error) {
	if err := s.CheckState(op, seen.Key); err != nil {
		return nil, err
	}
	var changed *Key
	err := s.ChangeFamily(ctx, call.Event, seen.Key, func(tx Tx, family []*Key) error {
		if changed = MemberIn(family, seen.Key); changed == nil {
			return exception.KeyNotFound(seen.Scope, seen.ID)
		}
		if err := s.CheckState(op, changed); err != nil {
			return err
		}
		call.Event.Response.Add("keyId", seen.ARN)
		if err := change(tx, changed, family, &call.Event.Response); err != nil {
			return err
		}
		return tx.UpdateKey(changed)
	}, Touched{})
	if err != nil {
		return nil, exception.Internal("changing a key and its relatives", err)
	}
	return changed, nil
}
