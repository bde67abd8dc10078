package operator

import (
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

// accessReview finds out who can use keys. It caches users and roles, so it serves only one call.
type accessReview struct {
	*KeyService
	members    map[string][]string          // the ARNs of an account's root user, users and roles
	principals map[string]*policy.Principal // by ARN; nil for a name that is no principal
}

func (s *KeyService) newAccessReview() *accessReview {
	return &accessReview{s, map[string][]string{}, map[string]*policy.Principal{}}
}

// candidates returns the sorted ARNs of the principals that may have access to a key.
func (r *accessReview) candidates(ctx context.Context, k *keys.Snapshot) ([]string, error) {
	named, err := r.Keys.Access.Named(ctx, k)
	if err != nil {
		return nil, err
	}
	members, err := r.membersOf(ctx, k.Scope.Account)
	if err != nil {
		return nil, err
	}

	names := slices.Clone(members)
	for name := range named {
		if arn.IsAccount(name) || !arn.Is(name) && isPattern(name) {
			name = arn.Root(name)
		}
		names = append(names, name)
	}

	slices.Sort(names)
	return slices.Compact(names), nil
}

func (r *accessReview) membersOf(ctx context.Context, account string) ([]string, error) {
	if names, ok := r.members[account]; ok {
		return names, nil
	}

	names := []string{arn.Root(account)}
	for _, kind := range []identity.Kind{identity.User, identity.Role} {
		entities, err := r.Identity.Entities(ctx, account, kind)
		if err != nil {
			return nil, err
		}
		for _, entity := range entities {
			names = append(names, entity.ARN())
		}
	}

	r.members[account] = names
	return names, nil
}

// permissions returns what one of the candidates may do with a key.
func (r *accessReview) permissions(ctx context.Context, k *keys.Snapshot, name string) ([]access.Permission, error) {
	p, ok := r.principals[name]
	if !ok {
		var err error
		if p, err = r.candidate(ctx, name); errors.Is(err, fault.ErrNotFound) {
			p = nil // deleted, or no principal
		} else if err != nil {
			return nil, err
		}
		r.principals[name] = p
	}

	// Other accounts' users and roles are not read, so a condition's pattern stands in for its matches.
	if p == nil && isPattern(name) && isForeign(k, name) {
		anyone, err := r.candidate(ctx, everyone)
		if err != nil {
			return nil, err
		}
		parsed, _ := arn.Parse(name) // isForeign has parsed it
		anyone.ARN = name
		anyone.Account = parsed.Account
		p = anyone
	}

	if p == nil {
		return nil, nil
	}
	return r.Keys.Access.Permissions(ctx, p, k)
}

func isPattern(name string) bool { return name != everyone && strings.ContainsAny(name, "*?") }

// isForeign reports whether a candidate is outside the key's account.
func isForeign(k *keys.Snapshot, name string) bool {
	parsed, err := arn.Parse(name)
	return name == everyone || err == nil && parsed.Account != k.Scope.Account
}
