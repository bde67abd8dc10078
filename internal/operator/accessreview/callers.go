package accessreview

import (
	"context"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
)

// callers returns principals that together stand for all callers of a subject, except for the
// sessions of users. It returns none if the subject does not exist.
func (k *Key) callers(ctx context.Context, subject string) ([]*policy.Principal, error) {
	if subject == Everyone {
		root, err := k.principal(ctx, arn.Root(k.key.Scope.Account))
		if root == nil {
			return nil, err
		}
		return k.unnamedCallers(policy.AnyText, root), nil
	}

	account, name, federated := federatedUser(subject)
	if federated {
		subject = arn.Root(account)
	}
	p, err := k.principal(ctx, subject)
	if p == nil {
		return nil, err
	}

	foreign := p.Account != k.key.Scope.Account
	if foreign {
		p = p.StandIn()
	}

	switch {
	case federated: // what it inherits from a creator in the key's account is listed for the creator
		creator := *p
		creator.Caller = policy.Caller{Type: policy.TypeUser, Account: account}
		creator.ARN = arn.User(account, policy.AnyText)
		p = identity.FederatedBy(&creator, name)
	case foreign && p.Type == policy.TypeRoot:
		return k.unnamedCallers(p.Account, p), nil
	case p.Type == policy.TypeAssumedRole && isSession(subject):
		p = identity.InSession(p)
	case p.Type == policy.TypeAssumedRole:
		p = anySessionOf(p)
	}
	return []*policy.Principal{p}, nil
}

func isSession(subject string) bool {
	parsed, err := arn.Parse(subject)
	return err == nil && strings.HasPrefix(parsed.Resource, "assumed-role/")
}

// anySessionOf returns a session of a role with a name that no Principal element or grant specifies.
func anySessionOf(role *policy.Principal) *policy.Principal {
	p := identity.InSession(role)
	p.ARN = arn.STS(p.Account, "assumed-role/"+policy.AnyText)
	p.PrincipalID = p.RoleID + ":" + policy.AnyText
	return p
}

// unnamedCallers returns the root user of another account, and stand-ins for the users and roles that
// the key's policy does not name. All accounts are in the organization of member.
func (k *Key) unnamedCallers(account string, member *policy.Principal) []*policy.Principal {
	const anything = policy.AnyText

	root := &policy.Principal{
		Caller: policy.Caller{Type: policy.TypeRoot, PrincipalID: account, ARN: arn.Root(account)},
	}
	user := &policy.Principal{Caller: policy.Caller{
		Type: policy.TypeUser, PrincipalID: "AIDA" + anything, ARN: arn.User(account, anything), UserName: anything,
	}}
	role := &policy.Principal{
		Caller: policy.Caller{Type: policy.TypeAssumedRole},
		RoleID: "AROA" + anything, RoleARN: arn.IAM(account, "role/"+anything),
	}

	for _, p := range []*policy.Principal{root, user, role} {
		p.Account = account
		p.Organization = member.Organization
		p.Guardrails = member.Guardrails.OnResources()
		p.Identity = []*policy.Policy{policy.AllowsEverything}
		p.Excludes = k.excludes(account == anything)
	}
	return []*policy.Principal{root, user, anySessionOf(role)}
}

// federatedUsers returns those that a user or root user can create: one with any name, and the ones
// that the key's policy and grants name.
func (k *Key) federatedUsers(user *policy.Principal) []*policy.Principal {
	all := []*policy.Principal{identity.FederatedBy(user, policy.AnyText)}
	for _, subject := range k.federated {
		if account, name, _ := federatedUser(subject); account == user.Account {
			all = append(all, identity.FederatedBy(user, name))
		}
	}
	return all
}

// tagsVary reports whether the callers that p stands for can have other tags than p.
func (k *Key) tagsVary(ctx context.Context, p *policy.Principal) bool {
	switch {
	case p.Type == policy.TypeRoot:
		return false
	case p.Type == policy.TypeFederatedUser, p.Account != k.key.Scope.Account:
		return true
	case p.Type == policy.TypeAssumedRole:
		role := k.owner.byID[p.RoleID] // nil if it is newer than the review
		return role == nil || k.mayTagSessions(ctx, role)
	default:
		return false
	}
}
