package access

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Permission is what one statement or grant allows a principal to do with a key.
type Permission struct {
	Actions []string // such as "kms:Encrypt", sorted
	By      policy.Source
	// Conditional is set if an Allow, a Deny or a grant has conditions that depend on the call, such as on its address or encryption context.
	Conditional bool
}

// Permissions returns what p may do with a key. It decides every action as Explain does. For a principal of another account, it returns what
// that account can allow: its policies and tags are not for the key's owner to see.
func (s *Service) Permissions(ctx context.Context, p *policy.Principal, k *keys.Snapshot) (all []Permission, err error) {
	varies, foreign := dependsOnCall, p.Account != k.Scope.Account
	if foreign {
		isEveryone := p.Account == NoAccount
		p, varies = p.StandIn(), func(key string) bool { // policies also compare the key's tags with the principal's
			if isEveryone && slices.Contains(personal, key) {
				return true
			}
			return dependsOnCall(key) || strings.HasPrefix(key, "aws:principaltag/") || strings.HasPrefix(key, "aws:resourcetag/")
		}
	}
	e := Explain{Principal: p, Region: k.Scope.Region}
	t := Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}
	for _, action := range actionsOn(k.Key) {
		c, err := s.hypothetical(ctx, e.call(s.Now()), action, nil, t)
		if err != nil {
			return nil, err
		}
		d, conditional := policy.Foresee(&c.request, func(key string) bool {
			grows := key == trailingDays && hasIdleDays(action) // so a guard of keys in use expires
			return grows || varies(key)
		})
		if c.failure != nil {
			return nil, c.failure
		}
		if !d.Allowed {
			continue
		}
		one := Permission{By: d.By, Conditional: conditional}
		byStandIn := foreign && one.By.Kind == policy.Identity
		if one.By == (policy.Source{}) || byStandIn { // root users and stand-ins have no policy to name
			one.By = d.Through
		}
		n := slices.IndexFunc(all, func(other Permission) bool { return other.By == one.By && other.Conditional == one.Conditional })
		if n < 0 {
			n, all = len(all), append(all, one)
		}
		all[n].Actions = append(all[n].Actions, fullName(action))
	}
	return all, nil
}

// actionsOn returns the actions that a key supports, sorted. RetireGrant is not among them, because it acts on a grant.
func actionsOn(k *keys.Key) []string {
	own := ownOperations(k)
	others := slices.Concat(slices.Collect(maps.Values(usageOperations))...)
	others = append(others, symmetricOperations...)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(fullNames())), func(action string) bool {
		o := types.GrantOperation(action)
		onlyOfOthers := slices.Contains(others, o) && !slices.Contains(own, o)
		return action == "ReEncrypt" || action == "RetireGrant" || actionsWithoutKey[action] || onlyOfOthers
	})
}

// known are the beginnings of the condition keys that follow from the principal and the key.
var known = []string{
	"aws:principal", "aws:userid", "aws:username", "aws:resource", "aws:requestedregion", "aws:multifactorauth", "aws:viaawsservice", "kms:calleraccount",
	"kms:keyspec", "kms:keyusage", "kms:keyorigin", "kms:customermasterkey", "kms:multiregion", "kms:resourcealiases", "kms:grantisforawsresource",
	trailingDays,
}

// personal are the condition keys that describe a principal without limiting it to an account.
var personal = []string{"aws:userid", "aws:username", "aws:principaltype"}

// dependsOnCall reports whether the value of a condition key can differ between calls of the same principal for the same key.
func dependsOnCall(key string) bool {
	return !policy.NeverSupplied(key) && !slices.ContainsFunc(known, func(begin string) bool { return strings.HasPrefix(key, begin) })
}

// grantPage is the number of grants that are read at a time.
const grantPage = 1000

// naming are the condition keys whose values are accounts or principals.
var naming = []string{"kms:calleraccount", "aws:principalaccount", "aws:principalarn"}

// Named returns the principals that the grants of a key and the Allow statements of its policy name, also in conditions, and "*" for everyone.
func (s *Service) Named(ctx context.Context, k *keys.Snapshot) (map[string]bool, error) {
	names := map[string]bool{}
	for _, statement := range k.Compiled.Document.Statements {
		if statement.Effect != policy.Allow {
			continue
		}
		if statement.Principals.Anyone {
			names["*"] = true
		}
		for _, name := range statement.Principals.AWS {
			name, err := s.displayName(ctx, keys.Party{ARN: name, ID: k.Bound[name]}) // it may have been renamed
			if err != nil {
				return nil, err
			}
			names[name] = true
		}
		for _, c := range statement.Conditions {
			for _, name := range c.Values {
				if slices.Contains(naming, strings.ToLower(c.Key)) {
					names[name] = true
				}
			}
		}
	}
	for f := (keys.GrantFilter{}); ; {
		found, err := s.Store.Grants(ctx, k.Scope, k.ID, f, grantPage)
		if err != nil {
			return nil, exception.Internal("listing grants", err)
		}
		for i := range found {
			name, err := s.displayName(ctx, found[i].Grantee)
			if err != nil {
				return nil, err
			}
			names[name] = true
		}
		if len(found) < grantPage {
			return names, nil
		}
		f.After = found[len(found)-1].ID
	}
}
