package operator

import (
	"context"
	"errors"
	"iter"
	"slices"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// keyAdmin is a principal that can change a key's policy, and so can allow everything else.
type keyAdmin struct {
	*policy.Principal
	name string // the ARN of a root user, user, role or session
	// keySpecific is set unless it also manages all keys of the Region that have the same policy.
	keySpecific bool
}

// admins yields the administrators of a key, which need not be stored. An error ends the sequence.
func (s *KeyService) admins(ctx context.Context, k *keys.Key) iter.Seq2[keyAdmin, error] {
	return func(yield func(keyAdmin, error) bool) {
		snapshot, invalid := s.Keys.Life.Records.Prepare(new(*k), nil)
		if invalid != nil {
			return // an invalid policy denies everything
		}

		// tryAll returns false when the sequence has ended.
		tryAll := func(names ...string) bool {
			for _, name := range names {
				admin, err := s.asAdmin(ctx, snapshot, name)
				if err != nil {
					yield(keyAdmin{}, err)
					return false
				}
				if admin != nil && !yield(*admin, nil) {
					return false
				}
			}
			return true
		}

		// The root user usually is one, which saves most callers from reading all users and roles.
		if !tryAll(arn.Root(k.Scope.Account)) {
			return
		}

		names, err := s.possibleAdmins(ctx, snapshot)
		if err != nil {
			yield(keyAdmin{}, err)
			return
		}
		tryAll(names...)
	}
}

// asAdmin returns nil unless the principal exists, and is an administrator of the key.
func (s *KeyService) asAdmin(ctx context.Context, k *keys.Snapshot, name string) (*keyAdmin, error) {
	p, err := s.candidate(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}

	ability, err := s.Keys.Access.Could(ctx, p, k, "PutKeyPolicy")
	if !ability.Allowed || err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	return &keyAdmin{Principal: p, name: name, keySpecific: ability.KeySpecific}, nil
}

// possibleAdmins returns the principals other than the root user that a key's policy may allow.
func (s *KeyService) possibleAdmins(ctx context.Context, k *keys.Snapshot) ([]string, error) {
	names, includesOthers, err := s.Keys.Access.AllowedPrincipals(ctx, k)
	if !includesOthers || err != nil {
		return names, err
	}

	for _, kind := range []identity.Kind{identity.User, identity.Role} {
		entities, err := s.Identity.Entities(ctx, k.Scope.Account, kind)
		if err != nil {
			return nil, err
		}

		for _, entity := range entities {
			names = append(names, entity.ARN())
		}
	}

	slices.Sort(names)
	return slices.Compact(names), nil
}

// maxAdmins limits the administrators that are listed for one key.
const maxAdmins = 10

// adminNames returns the ARNs of up to maxAdmins administrators of a key.
func (s *KeyService) adminNames(ctx context.Context, k *keys.Key) (names []string, _ error) {
	for admin, err := range s.admins(ctx, k) {
		if err != nil {
			return nil, err
		}

		if names = append(names, admin.name); len(names) == maxAdmins {
			break
		}
	}
	return names, nil
}
