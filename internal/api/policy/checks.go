package policy

// Effect of a Check (IAM Toolbox API Reference, Check).
const (
	CheckAllows       = "ALLOW"
	CheckDenies       = "EXPLICIT_DENY"
	CheckDoesNotAllow = "IMPLICIT_DENY"
	CheckNotNeeded    = "NO_IMPACT" // nothing matches, and another policy or grant is enough
)

// Check is one of the requirements that a request must meet, with the policies and grants that decide it.
type Check struct {
	Kind    Kind // of the policies
	Effect  string
	Matched []Match
}

// Match is a policy or a grant with statements that apply to a request.
type Match struct {
	Policy     *Policy // nil for a grant
	Grant      string  // its ID
	Statements []MatchedStatement
}

// MatchedStatement is a statement that applies to a request.
type MatchedStatement struct {
	Source
	Effect Effect
}

// Checks returns every requirement for the request, in AWS's order. Evaluate stops at the first one that decides. The result is nil if
// the evaluation costs too much.
func Checks(r *Request) []Check {
	e := newEvaluation(r)
	closest, _ := e.resourceAccess()
	all := e.guardrailChecks()
	if e.attached != nil {
		c := e.check(e.attached.Kind, closest == unrelated, e.attached)
		for i := range e.Grants {
			if e.grantRelation(&e.Grants[i]) != unrelated {
				c.Matched = append(c.Matched, Match{Grant: e.Grants[i].ID, Statements: []MatchedStatement{{Effect: Allow}}})
			}
		}
		if c.Effect == CheckNotNeeded {
			c.Effect = CheckAllows // by a grant
		}
		all = append(all, c)
	}
	p := e.principal
	all = append(all, e.check(Identity, closest < viaRole && !p.actsAsRoot(), p.Identity...))
	if p.Boundary != nil {
		all = append(all, e.check(Boundary, closest != direct, p.Boundary))
	}
	if p.Session != nil {
		all = append(all, e.check(Session, closest != direct, p.Session...))
	}
	if e.cost > maxCost {
		return nil
	}
	return all
}

// check evaluates policies that belong to the same requirement. If it is needed, one of them must allow the request.
func (e *evaluation) check(kind Kind, needed bool, policies ...*Policy) Check {
	c := Check{Kind: kind, Effect: CheckNotNeeded}
	if needed {
		c.Effect = CheckDoesNotAllow
	}
	withholds := e.withholdsPower() == kind
	for _, p := range policies {
		m, allows := Match{Policy: p}, p.allows
		if withholds {
			allows = nil
		}
		if m.Statements = e.matching(p, allows, Allow, nil); len(m.Statements) > 0 && c.Effect != CheckDenies {
			c.Effect = CheckAllows
		}
		allowing := len(m.Statements)
		if m.Statements = e.matching(p, p.denies, Deny, m.Statements); len(m.Statements) > allowing {
			c.Effect = CheckDenies
		}
		if len(m.Statements) > 0 {
			c.Matched = append(c.Matched, m)
		}
	}
	return c
}

func (e *evaluation) matching(p *Policy, rules []rule, effect Effect, found []MatchedStatement) []MatchedStatement {
	for i := range rules {
		if (!p.Kind.onResource() || rules[i].relation(e.principal) != unrelated) && e.applies(&rules[i], effect) {
			found = append(found, MatchedStatement{rules[i].from, effect})
		}
	}
	return found
}
