package access

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// CouldEnable reports whether some call of p could enable a key, or replace its policy. The key need
// not be stored. Grants cannot allow these operations.
func (s *Service) CouldEnable(ctx context.Context, p *policy.Principal, k *keys.Snapshot) (bool, error) {
	for _, action := range []string{"EnableKey", "PutKeyPolicy"} {
		if ability, err := s.Could(ctx, p, k, action); ability.Allowed || err != nil {
			return ability.Allowed, err
		}
	}
	return false, nil
}

// Ability is the result of Could.
type Ability struct {
	Allowed bool
	// KeySpecific is set if the key policy may decide differently for another key of the same account
	// and Region, for example because of its tags.
	KeySpecific bool
}

// Could reports whether some call of p could perform an action that neither grants nor other
// accounts can be allowed. The key need not be stored. Guardrails are ignored: they lock no key,
// because an operator can lift them, and a new key policy would not help.
func (s *Service) Could(ctx context.Context, p *policy.Principal, k *keys.Snapshot, action string) (Ability, error) {
	if p.Account != k.Scope.Account {
		return Ability{}, nil
	}

	unguarded := *p
	unguarded.Guardrails = nil

	e := Explain{Principal: &unguarded, Region: k.Scope.Region}
	q := To(action, s.Defaults(action)...)
	c := s.newKeyContext(ctx, e.call(s.Now()), &q, &Target{Key: k, ARN: k.ARN, Account: k.Scope.Account})

	spy := &keyPropertySpy{Context: c.request.Context}
	c.request.Context = spy
	c.request.ResourcePolicy = k.Compiled

	decision, _ := policy.Foresee(&c.request, dependsOnCall)
	return Ability{
		Allowed:     decision.Allowed,
		KeySpecific: spy.wasRead || namesSingleKeys(k.Compiled.Document),
	}, c.failure
}

// keyProperties are the beginnings of the condition keys that describe a key.
var keyProperties = []string{
	"aws:resourcetag/", "kms:resourcealiases", "kms:key", "kms:customermasterkey", "kms:multiregion",
}

// keyPropertySpy notes whether a policy has read one of the keyProperties.
type keyPropertySpy struct {
	policy.Context
	wasRead bool
}

// Lookup implements policy.Context.
func (s *keyPropertySpy) Lookup(key string) ([]string, bool) {
	for _, prefix := range keyProperties {
		s.wasRead = s.wasRead || strings.HasPrefix(key, prefix)
	}
	return s.Context.Lookup(key)
}

// namesSingleKeys reports whether a policy's resources may match only some keys of a Region.
func namesSingleKeys(d *policy.Document) bool {
	for _, statement := range d.Statements {
		for _, resource := range statement.Resources {
			if resource != "*" && !strings.HasSuffix(resource, ":*") && !strings.HasSuffix(resource, ":key/*") {
				return true
			}
		}
	}
	return false
}

// AllowedPrincipals returns the current ARNs of the principals that the Allow statements of a key's
// policy name. If includesOthers is set, they may also apply to any user or role of the key's account.
func (s *Service) AllowedPrincipals(ctx context.Context, k *keys.Snapshot) (names []string, includesOthers bool, _ error) {
	groups := []string{"*", k.Scope.Account, arn.Root(k.Scope.Account)}

	for _, statement := range k.Compiled.Document.Statements {
		if statement.Effect != policy.Allow {
			continue
		}
		includesOthers = includesOthers || statement.NotPrincipal || statement.Principals.Anyone

		for _, name := range statement.Principals.AWS {
			if slices.Contains(groups, name) {
				includesOthers = true
				continue
			}

			id := k.Bound[name]
			if !arn.Is(name) {
				id = name // a unique ID, or another account
			}
			current, err := s.displayName(ctx, keys.Party{ARN: name, ID: id})
			if err != nil {
				return nil, false, err
			}
			if arn.Is(current) {
				names = append(names, current)
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names), includesOthers, nil
}
