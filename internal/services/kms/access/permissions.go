package access

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Prospect says whether a principal's requests for one action on a key are allowed.
type Prospect struct {
	Action   string // such as "kms:Encrypt"
	Possible bool   // some may be allowed
	Certain  bool   // all are allowed
	By       policy.Source
}

// Prospects returns an entry for each action that a key supports, sorted. It considers all values of
// the condition keys that depend on the call, and of those for which varies returns true. varies is
// asked about each other key that the policies use. p may have open values (see policy.AnyText).
func (s *Service) Prospects(
	ctx context.Context, p *policy.Principal, k *keys.Snapshot, varies func(key string) bool,
) ([]Prospect, error) {
	grants, err := s.grantsFor(ctx, k, asGrantee(p), nil)
	if err != nil {
		return nil, err
	}
	call := (&Explain{Principal: p, Region: k.Scope.Region}).call(s.Now())
	target := Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}

	actions := actionsOn(k.Key)
	all := make([]Prospect, len(actions))
	for n, action := range actions {
		q := To(action, s.Defaults(action)...)
		c := s.newKeyContext(ctx, call, &q, &target)
		c.request.ResourcePolicy = k.Compiled
		c.request.Grants = grants

		d, conditional := policy.Foresee(&c.request, func(key string) bool {
			grows := key == trailingDays && hasIdleDays(action) // so a guard of keys in use expires
			return grows || dependsOnCall(key) || varies(key)
		})
		if c.failure != nil {
			return nil, c.failure
		}

		all[n] = Prospect{
			Action:   c.request.Action,
			Possible: d.Allowed || d.Reason == policy.TooCostly, // a real request may cost less
			Certain:  d.Allowed && !conditional,
			By:       d.By,
		}
		byStandIn := d.Foreign && d.By.Kind == policy.Identity
		if d.By == (policy.Source{}) || byStandIn { // root users and stand-ins have no policy to name
			all[n].By = d.Through
		}
	}
	return all, nil
}

// asGrantee returns p without its open IDs, which no grant names and the database cannot search for.
func asGrantee(p *policy.Principal) *policy.Principal {
	exact := *p
	for _, id := range []*string{&exact.Account, &exact.PrincipalID, &exact.RoleID} {
		if strings.Contains(*id, policy.AnyText) {
			*id = ""
		}
	}
	return &exact
}

// keyActions caches the results of listActions, by key spec and usage.
var keyActions sync.Map

// actionsOn returns the actions that a key supports. The result is shared.
func actionsOn(k *keys.Key) []string {
	kind := [2]string{string(k.Spec), string(k.Usage)}
	actions, ok := keyActions.Load(kind)
	if !ok {
		actions, _ = keyActions.LoadOrStore(kind, listActions(k))
	}
	return actions.([]string)
}

// listActions returns the actions that a key supports, sorted. RetireGrant is not among them, because it acts on a grant.
func listActions(k *keys.Key) []string {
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

// dependsOnCall reports whether the value of a condition key can differ between calls of the same principal for the same key.
func dependsOnCall(key string) bool {
	return !policy.NeverSupplied(key) && !slices.ContainsFunc(known, func(begin string) bool { return strings.HasPrefix(key, begin) })
}

// grantPage is the number of grants that are read at a time.
const grantPage = 1000

// PolicyPrincipals returns the current names in the Principal and NotPrincipal elements of a key's
// policy: ARNs, account IDs, unique IDs, and "*" for everyone.
func (s *Service) PolicyPrincipals(ctx context.Context, k *keys.Snapshot) (names []string, _ error) {
	for _, statement := range k.Compiled.Document.Statements {
		if statement.Principals.Anyone {
			names = append(names, "*")
		}
		for _, name := range statement.Principals.AWS {
			name, err := s.displayName(ctx, keys.Party{ARN: name, ID: k.Bound[name]}) // it may have been renamed
			if err != nil {
				return nil, err
			}
			names = append(names, name)
		}
	}
	return names, nil
}

// Grantees returns the current names of the grantees of a key's grants.
func (s *Service) Grantees(ctx context.Context, k *keys.Snapshot) (map[string]bool, error) {
	names := map[string]bool{}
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
