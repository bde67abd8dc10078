package accessreview

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/access"
)

// Permission is what one statement or grant allows a subject to do with a key.
type Permission struct {
	Actions []string // such as "kms:Encrypt", sorted
	By      policy.Source
	// Conditional is set unless all requests of all the subject's callers are allowed.
	Conditional bool
}

// Permissions returns what one of the subjects may do with the key.
func (k *Key) Permissions(ctx context.Context, subject string) (all []Permission, _ error) {
	callers, err := k.callers(ctx, subject)
	if len(callers) == 0 {
		return nil, err
	}
	outlook, err := k.outlookOf(ctx, callers)
	if err != nil {
		return nil, err
	}
	if err := k.considerMembers(ctx, subject, callers[0], outlook); err != nil {
		return nil, err
	}

	for _, prospect := range outlook {
		if !prospect.Possible {
			continue
		}

		n := slices.IndexFunc(all, func(p Permission) bool {
			return p.By == prospect.By && p.Conditional == !prospect.Certain
		})
		if n < 0 {
			n = len(all)
			all = append(all, Permission{By: prospect.By, Conditional: !prospect.Certain})
		}
		all[n].Actions = append(all[n].Actions, prospect.Action)
	}
	return all, nil
}

// outlook has an entry for each action of the key, always in the same order.
type outlook []access.Prospect

// widen adds what other callers may be able to do.
func (o outlook) widen(other outlook) {
	for n := range o {
		if !o[n].Possible && other[n].Possible {
			o[n].Possible = true
			o[n].By = other[n].By
		}
	}
}

// narrow keeps an action certain only if it is also certain for other callers.
func (o outlook) narrow(other outlook) {
	for n := range o {
		o[n].Certain = o[n].Certain && other[n].Certain
	}
}

func (o outlook) hasCertain() bool {
	return slices.ContainsFunc(o, func(p access.Prospect) bool { return p.Certain })
}

// outlookOf combines the outlooks of the callers of a subject.
func (k *Key) outlookOf(ctx context.Context, callers []*policy.Principal) (all outlook, _ error) {
	for _, p := range callers {
		one, err := k.withSessions(ctx, p)
		if err != nil {
			return nil, err
		}

		if all == nil {
			all = one
		}
		all.widen(one)
		all.narrow(one)
	}
	return all, nil
}

// withSessions returns the outlook of a caller, including the sessions that a user or root user can open.
func (k *Key) withSessions(ctx context.Context, p *policy.Principal) (outlook, error) {
	all, usesConditions, err := k.evaluate(ctx, p)
	switch {
	case err != nil || p.Type == policy.TypeAssumedRole:
		return all, err
	case p.Type == policy.TypeFederatedUser:
		all.narrow(make(outlook, len(all))) // its creator's policies may deny anything
		return all, nil
	case !usesConditions && len(k.federated) == 0:
		return all, nil // nothing can favour a session over its user
	}

	session, _, err := k.evaluate(ctx, identity.InSession(p))
	if err != nil {
		return nil, err
	}
	all.widen(session)
	all.narrow(session)

	if !k.mayFederate(ctx, p) {
		return all, nil
	}
	for _, federated := range k.federatedUsers(p) {
		// As in the audit log, a federated user counts for its creator, whose own access it cannot limit.
		other, _, err := k.evaluate(ctx, federated)
		if err != nil {
			return nil, err
		}
		all.widen(other)
	}
	return all, nil
}

// evaluate also reports whether a policy has used a condition key that does not depend on the call.
func (k *Key) evaluate(ctx context.Context, p *policy.Principal) (_ outlook, usesConditions bool, _ error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}

	all, err := k.access.Prospects(ctx, p, k.key, func(key string) bool {
		usesConditions = true
		if strings.HasPrefix(key, "aws:resourcetag/") { // the key counts as shared if tagging it is enough
			return p.Account != k.key.Scope.Account
		}
		return strings.HasPrefix(key, "aws:principaltag/") && k.tagsVary(ctx, p)
	})
	return all, usesConditions, err
}

// considerMembers makes the actions of a role or an account conditional if the policy may withhold them
// from a session or principal in it. group is one of the subject's callers.
func (k *Key) considerMembers(ctx context.Context, subject string, group *policy.Principal, all outlook) error {
	isRole := group.Type == policy.TypeAssumedRole && !isSession(subject)
	isAccount := group.Type == policy.TypeRoot && k.IsForeign(subject)
	if !isRole && !isAccount {
		return nil
	}

	for name := range k.singledOut {
		if !all.hasCertain() {
			break
		}
		if name == subject || isRole && !isSession(name) || isAccount && !k.IsForeign(name) {
			continue
		}

		callers, err := k.callers(ctx, name)
		if err != nil {
			return err
		}
		if len(callers) == 0 || !isMember(callers[0], group) {
			continue
		}

		member, err := k.outlookOf(ctx, callers)
		if err != nil {
			return err
		}
		all.narrow(member)
	}
	return nil
}

// isMember reports whether p belongs to the role or account of group, which may stand for any account.
func isMember(p, group *policy.Principal) bool {
	if group.Type == policy.TypeAssumedRole {
		return p.RoleID == group.RoleID
	}
	return p.Type != policy.TypeFederatedUser && (group.Account == policy.AnyText || p.Account == group.Account)
}
