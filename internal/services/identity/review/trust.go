package review

import (
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// Trust is the decision of a trust policy about an entity that it names. The entity's own policies are not examined.
type Trust struct {
	Principal   string // an ARN, the name of a service, or "*"
	Action      string // sts:AssumeRole or sts:AssumeRoleWithWebIdentity
	Denied      bool
	Conditional bool  // the decision depends on the call, on tags, or on which principal of an account makes it
	Statements  []int // the Allow statements that apply, counted from 1
}

const (
	assumeRole     = "sts:AssumeRole"
	assumeWithOIDC = "sts:AssumeRoleWithWebIdentity"
	everyone       = "*"
)

// Roles returns the account's roles.
func (r *Review) Roles() []*identity.Entity { return slices.Clone(r.records.Of[identity.Role]) }

// Trusted returns the entities that a role trusts, and the denied entities that a Deny statement names. It omits deleted entities.
func (r *Review) Trusted(ctx context.Context, role *identity.Entity) (all []Trust, err error) {
	trust, err := compileTrust(role)
	if err != nil {
		return nil, err
	}
	for _, statement := range trust.Document.Statements {
		named, err := r.standIns(ctx, role, statement.Principals)
		if err != nil {
			return nil, err
		}
		for _, s := range named {
			s.principal.Guardrails = r.records.Guardrails.OnResources()
			request := r.request(s.principal, s.action, role.ARN(), nil)
			request.ResourcePolicy = trust
			d, conditional := policy.Foresee(&request, s.varies)
			request.Unknown = s.varies
			one := Trust{Principal: s.name, Action: s.action, Denied: !d.Allowed, Conditional: conditional, Statements: request.Allowing()}
			matters := d.Allowed
			if statement.Effect == policy.Deny { // "*" may be allowed to some, as other entries show
				matters = s.name != everyone && (conditional || d.Reason == policy.ExplicitDeny)
			}
			if matters && !slices.ContainsFunc(all, func(t Trust) bool { return t.Principal == one.Principal && t.Action == one.Action }) {
				all = append(all, one)
			}
		}
	}
	return all, nil
}

// standIn represents all callers that an entry of a Principal element names.
type standIn struct {
	name, action string
	principal    *policy.Principal
	varies       func(key string) bool // reports the condition keys in which their calls differ
}

// differing returns a function for standIn.varies, for callers that also differ in the keys with these beginnings. The role's tags count
// as unknown, because policies compare them with the callers' tags, and because iam:ListRoles does not reveal them.
func differing(prefixes ...string) func(string) bool {
	prefixes = append(prefixes, "aws:resourcetag/", "iam:resourcetag/")
	return func(key string) bool { return dependsOnCall(key) || beginsWith(key, prefixes...) }
}

func (r *Review) standIns(ctx context.Context, role *identity.Entity, named policy.Principals) (all []standIn, err error) {
	names, providers := named.AWS, named.Federated
	if named.Anyone || slices.Contains(names, everyone) {
		names, providers = append([]string{everyone}, names...), append([]string{everyone}, providers...)
	}
	for _, name := range names {
		s, err := r.standInFor(ctx, name, role.Role.Bound[name])
		if err == nil {
			all = append(all, s)
		} else if !errors.Is(err, fault.ErrNotFound) {
			return nil, err
		}
	}
	for _, name := range providers {
		p := &policy.Principal{Caller: policy.Caller{Type: policy.TypeWebIdentity, Account: role.Account}, Context: map[string][]string{"aws:federatedprovider": {name}}}
		all = append(all, standIn{name, assumeWithOIDC, p, differing("aws:user")})
	}
	for _, name := range named.Service {
		all = append(all, standIn{name, assumeRole, &policy.Principal{Caller: policy.Caller{Type: policy.TypeService, ARN: name}}, differing()})
	}
	return all, nil
}

// standInFor returns the stand-in for an AWS principal, which the policy may have bound to an ID.
func (r *Review) standInFor(ctx context.Context, name, id string) (s standIn, err error) {
	if arn.IsAccount(name) {
		name = arn.Root(name)
	}
	anybody := &policy.Principal{Caller: policy.Caller{Type: policy.TypeUser}}
	if name == everyone {
		return standIn{name, assumeRole, anybody.StandIn(), differing("aws:principal", "aws:user", "aws:resource")}, nil
	}
	if a, err := arn.Parse(name); err == nil && a.Resource == "root" {
		anybody.Account = a.Account
		anybody.Organization, err = r.records.Organization(ctx)
		return standIn{name, assumeRole, anybody.StandIn(), differing("aws:principalarn", "aws:principalt", "aws:user")}, err
	}
	if !arn.Is(name) {
		id = name
	}
	if id != "" {
		if name, err = identity.FindName(ctx, r.records, id); err != nil {
			return s, err
		}
	}
	p, err := r.records.PrincipalNamed(ctx, name)
	if err != nil {
		return s, err
	}
	varies := differing("aws:principaltag/")
	if strings.Contains(name, ":role/") {
		varies = differing("aws:principaltag/", "aws:userid") // which has the session's name
	}
	return standIn{name, assumeRole, p.StandIn(), varies}, nil
}
