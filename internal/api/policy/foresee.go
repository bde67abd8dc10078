package policy

import "strings"

// Foresee decides all calls that differ from r only in their encryption context, in the condition keys
// for which varies returns true, and in open values (see AnyText). It errs only towards conditional:
// if the decision denies, all of them are denied, and unless conditional is set, all have its result.
// The exception is the reason TooCostly, which says nothing about them.
//
// Access grows with each Allow that applies and shrinks with each Deny, so two evaluations are enough.
func Foresee(r *Request, varies func(key string) bool) (d Decision, conditional bool) {
	some := *r
	some.Unknown, some.IgnoreConstraints = varies, true
	if d = Evaluate(&some); !d.Allowed {
		return d, false
	}

	all := *r
	all.Unknown, all.pessimistic = varies, true
	if always := Evaluate(&all); always.Allowed {
		return always, false
	}
	return d, true
}

// optimistic reports whether all that is not known counts in favour of access.
func (r *Request) optimistic() bool { return r.Unknown != nil && !r.pessimistic }

// MayAllow reports whether an Allow statement of the policy covers an action, whatever its principals,
// resources and conditions.
func (p *Policy) MayAllow(action string) bool {
	e := newEvaluation(&Request{Action: action})
	return anyAllow([]*Policy{p}, func(r *rule) bool { return e.matchesAction(r) != r.notAction })
}

// Allowing returns the numbers of the statements of the resource policy that allow the request, whatever other statements deny.
func (r *Request) Allowing() (statements []int) {
	e := newEvaluation(r)
	for i := range r.ResourcePolicy.allows {
		if rule := &r.ResourcePolicy.allows[i]; rule.relation(e.principal) != unrelated && e.applies(rule, Allow) {
			statements = append(statements, rule.from.Statement)
		}
	}
	return statements
}

// Candidates narrows a search for the resources on which the principal's identity policies allow the action. The ARN of each such resource
// ends with a slash and one of the names, unless open is set.
func (r *Request) Candidates() (names []string, open bool) {
	e := newEvaluation(r)
	open = anyAllow(e.principal.Identity, func(allow *rule) bool {
		if e.matchesAction(allow) == allow.notAction {
			return false
		}
		for _, t := range allow.resources {
			p, filled := t.pattern, true
			if t.variables != nil {
				p, filled = t.variables.fill(&e, Identity)
			}
			slash := strings.LastIndexByte(p, '/')
			if allow.notResource || !filled || slash < 0 || hasWildcards(p[slash:]) {
				return true
			}
			names = append(names, p[slash+1:])
		}
		return false
	})
	return names, open
}

// AllowsEverything is an identity policy like AdministratorAccess.
var AllowsEverything = &Policy{Kind: Identity, Document: &Document{}, allows: []rule{{
	from: Source{Kind: Identity}, actions: []action{newAction("*")}, resources: []target{newTarget("*", false)},
}}}

// StandIn returns a principal that is named like p and whose account allows it everything. Decisions about it show what a resource policy or
// grant allows, and reveal neither the policies nor the tags of p.
func (p *Principal) StandIn() *Principal {
	return &Principal{
		Caller: p.Caller, RoleARN: p.RoleARN, RoleID: p.RoleID,
		Organization: p.Organization, Guardrails: p.Guardrails.OnResources(), Identity: []*Policy{AllowsEverything},
	}
}
