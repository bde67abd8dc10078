package policy

// Evaluate decides whether a request is allowed. Incomplete requests are denied. The cost is bounded by maxCost.
//
// The order follows the IAM User Guide, "Policy evaluation logic". As in KMS, an account has only the rights to a key
// that the key policy gives it.
//
//  1. An explicit deny in any policy denies the request, and so does a level of the organization at which no SCP allows it.
//  2. In the resource's account, a resource policy or grant that names the principal itself allows the request. If it
//     names the role of a session, the permissions boundary and session policies must allow the request too. If it
//     names the account, identity policies must also allow it.
//  3. For principals of other accounts, the resource policy must name the principal, its role or its account. Identity
//     policies, the permissions boundary and session policies must allow the request too. A grant needs them too, unless
//     the principal's account has made it: then it has the same effect as in the resource's account.
//
// Services and web identities have no policies of their own, so a resource policy or grant is enough. A power needs more (see withholdsPower).
func Evaluate(r *Request) Decision {
	e := newEvaluation(r)
	d := e.decide()
	if d.Allowed {
		if kind := e.withholdsPower(); kind != "" {
			d = e.refuse(NotByName, Source{Kind: kind})
		}
	}
	if e.cost > maxCost {
		return e.refuse(TooCostly, Source{Kind: e.resourceKind()})
	}
	return d
}

// maxCost limits the cost of all comparisons for one request, in bytes of searched text. It amounts to less than 10 ms.
// The largest policies that AWS accepts stay below it, unless they compare thousands of patterns such as "*x*" with
// values of several kilobytes.
const maxCost = 1 << 24

// retireGrant is allowed by the grant itself or by IAM policies. It has no effect in key policies (AWS KMS Developer
// Guide, "Retiring and revoking grants").
const retireGrant = "kms:RetireGrant"

// noPrincipal replaces a missing principal.
var noPrincipal = &Principal{}

// evaluation is the state of one decision.
type evaluation struct {
	*Request
	principal *Principal
	attached  *Policy // the resource policy, or nil if it does not apply to the action
	foreign   bool
	lower     string // Action in lower case, set on first use
	cost      int    // of all comparisons so far

	undetermined bool // the current comparison depends on a value that is not known
}

// spend adds the cost of a comparison and reports whether the total is still within maxCost. Once it is not, no
// comparison matches.
func (e *evaluation) spend(cost int) bool {
	e.cost += cost + 1
	return e.cost <= maxCost
}

func newEvaluation(r *Request) evaluation {
	e := evaluation{Request: r, principal: r.Principal, attached: r.ResourcePolicy}
	if r.Action == retireGrant {
		e.attached = nil
	}
	if e.principal == nil {
		e.principal = noPrincipal
	}
	e.foreign = r.Account != "" && r.Account != e.principal.Account
	return e
}

func (e *evaluation) decide() Decision {
	if d, denied := e.guardrailDenial(); denied {
		return d
	}
	if by, denied := e.denied(); denied {
		return e.refuse(ExplicitDeny, by)
	}
	if !e.withinSCPs() {
		return e.refuse(NoAllow, Source{Kind: ServiceControl})
	}
	closest, by := e.resourceAccess()
	switch {
	case closest == unrelated && e.foreign && !e.AcrossAccounts && !e.principal.withoutIAMPolicies():
		return e.refuse(NotAcross, Source{})
	case closest == unrelated:
		return e.refuse(NoAllow, Source{Kind: e.resourceKind()})
	case closest == direct:
		return e.allow(by, Source{})
	case closest == viaRole:
		return e.limited(by, Source{})
	default:
		return e.ownPolicies(by)
	}
}

// resourceAccess returns the closest relation through which a resource policy or grant allows the action, and its
// source. A resource policy of another account counts at most as one that names the principal's account.
func (e *evaluation) resourceAccess() (closest relation, by Source) {
	if e.resourcePolicyCanAllow() {
		closest, by = e.byResource()
	}
	for i := range e.Grants {
		if closest == direct {
			break
		}
		if is := e.grantRelation(&e.Grants[i]); is > closest {
			closest, by = is, Source{Grant: e.Grants[i].ID}
		}
	}
	return closest, by
}

// resourcePolicyCanAllow reports whether a resource policy can give the principal access, or IAM if there is no such
// policy.
func (e *evaluation) resourcePolicyCanAllow() bool {
	shared := e.AcrossAccounts && e.attached != nil
	return !e.foreign || e.principal.withoutIAMPolicies() || shared
}

func (e *evaluation) byResource() (closest relation, by Source) {
	if e.attached == nil {
		if e.principal.withoutIAMPolicies() {
			return unrelated, by
		}
		return viaAccount, by
	}
	for i := range e.attached.allows {
		rule := &e.attached.allows[i]
		is := rule.relation(e.principal)
		if is > closest && e.applies(rule, Allow) {
			if closest, by = is, rule.from; is == direct {
				break
			}
		}
	}
	if closest != unrelated && e.foreign && !e.principal.withoutIAMPolicies() {
		closest = viaAccount
	}
	return closest, by
}

// resourceKind returns the kind of policy that the message names if no resource policy or grant allows the action.
func (e *evaluation) resourceKind() Kind {
	if e.attached == nil {
		return Resource
	}
	return e.attached.Kind
}

// ownPolicies decides by the principal's own policies, after the resource policy or grant in through allowed its
// account.
func (e *evaluation) ownPolicies(through Source) Decision {
	if e.principal.actsAsRoot() {
		return e.limited(Source{}, through)
	}
	by, allowed := e.allowed(e.principal.Identity)
	if !allowed {
		return e.refuseWithout(Identity, through)
	}
	return e.limited(by, through)
}

// limited allows the request unless the permissions boundary or the session policies do not allow it.
func (e *evaluation) limited(by, through Source) Decision {
	if b := e.principal.Boundary; b != nil {
		if _, allowed := e.allowedBy(b); !allowed {
			return e.refuseWithout(Boundary, through)
		}
	}
	if s := e.principal.Session; s != nil {
		if _, allowed := e.allowed(s); !allowed {
			return e.refuseWithout(Session, through)
		}
	}
	return e.allow(by, through)
}

func (e *evaluation) refuseWithout(kind Kind, through Source) Decision {
	d := e.refuse(NoAllow, Source{Kind: kind})
	d.Through = through
	return d
}

func (e *evaluation) allow(by, through Source) Decision {
	reason := ByStatement
	switch {
	case by.Grant != "":
		reason = ByGrant
	case by == Source{}:
		reason = ByRoot
	}
	return Decision{Allowed: true, Reason: reason, By: by, Through: through, Foreign: e.foreign}
}

func (e *evaluation) refuse(reason Reason, by Source) Decision {
	return Decision{Reason: reason, By: by, Foreign: e.foreign}
}

// denied looks for an explicit deny in the resource policy, the identity policies, the boundary and the session policies, in this order.
// AWS does not document which policy a refusal names if several deny.
func (e *evaluation) denied() (Source, bool) {
	if p := e.attached; p != nil {
		for i := range p.denies {
			if p.denies[i].relation(e.principal) != unrelated && e.applies(&p.denies[i], Deny) {
				return p.denies[i].from, true
			}
		}
	}
	if by, denied := e.deniedByAny(e.principal.Identity); denied {
		return by, true
	}
	if by, denied := e.deniedBy(e.principal.Boundary); denied {
		return by, true
	}
	return e.deniedByAny(e.principal.Session)
}

func (e *evaluation) deniedByAny(policies []*Policy) (Source, bool) {
	for _, p := range policies {
		if by, denied := e.deniedBy(p); denied {
			return by, true
		}
	}
	return Source{}, false
}

func (e *evaluation) deniedBy(p *Policy) (Source, bool) {
	if p == nil {
		return Source{}, false
	}
	return e.first(p.denies, Deny)
}

func (e *evaluation) allowed(policies []*Policy) (Source, bool) {
	for _, p := range policies {
		if by, allowed := e.allowedBy(p); allowed {
			return by, true
		}
	}
	return Source{}, false
}

func (e *evaluation) allowedBy(p *Policy) (Source, bool) {
	if p == nil {
		return Source{}, false
	}
	return e.first(p.allows, Allow)
}

// first returns the first matching rule of the principal's own policies.
func (e *evaluation) first(rules []rule, effect Effect) (Source, bool) {
	for i := range rules {
		if e.applies(&rules[i], effect) {
			return rules[i].from, true
		}
	}
	return Source{}, false
}

// lookup returns the values that a condition key has in policies of the given kind.
func (e *evaluation) lookup(kind Kind, key string) ([]string, bool) {
	if kind.hides(key) {
		return nil, false
	}
	if e.Unknown != nil && e.Unknown(key) {
		e.undetermined = true
		return nil, false
	}
	if values, present := e.principal.Context[key]; present {
		return values, true
	}
	if e.Context == nil {
		return nil, false
	}
	values, present := e.Context.Lookup(key)
	if !present && isUndetermined(e.Context, key) {
		e.undetermined = true
	}
	return values, present
}

// orAgainst returns the result of the comparison that has just ended. If that used an undetermined key, it returns the result that gives
// no access instead, or the one that gives access if the evaluation is optimistic.
func (e *evaluation) settle(matched bool, effect Effect) bool {
	if e.undetermined {
		e.undetermined = false
		return (effect == Allow) == e.optimistic()
	}
	return matched
}
