package iamtoolbox

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"keyward/internal/api/policy"
)

// Verdict is the part of an explanation that decided.
type Verdict struct {
	Action, Resource string
	Reasons          []Reason
}

// ClosedAccount is the Reason.CheckType if the resource belongs to a closed account.
const ClosedAccount = "CLOSED_ACCOUNT"

// Reason is a check that a request failed.
type Reason struct {
	CheckType string // as in Check, or ClosedAccount
	Explicit  bool   // a statement denied the request; otherwise none allowed it
	// Policies are the denying policies if Explicit is set, otherwise all policies of the check.
	Policies []Policy
}

// Policy is a policy as it was when a request was denied.
type Policy struct {
	Name     string
	Document json.RawMessage // Statement is a list; nil for a guardrail
	Denying  []int           // statements, counted from 1; unknown if an earlier release kept the refusal
}

// Verdict returns why a principal of an account was refused. Explicit denies decide alone, because no other change would allow the request.
func (s *Service) Verdict(ctx context.Context, account, id string) (Verdict, error) {
	e, err := s.find(ctx, account, id)
	if err != nil {
		return Verdict{}, err
	}
	evaluation := e.Details.Evaluations[0]
	v := Verdict{Action: evaluation.Action, Resource: evaluation.Resource}
	if e.Closed {
		v.Reasons = []Reason{{CheckType: ClosedAccount}}
		return v, nil
	}

	for n, c := range evaluation.Checks {
		if c.EvaluatedEffect == evaluation.EvaluatedEffect {
			v.Reasons = append(v.Reasons, e.reason(&c, e.Guardrails[n]))
		}
	}
	return v, nil
}

func (e *explanation) reason(c *Check, guardrails []string) Reason {
	r := Reason{CheckType: c.CheckType, Explicit: c.EvaluatedEffect == policy.CheckDenies}
	for _, p := range e.Details.Policies {
		document, isPolicy := e.Documents[p.URI] // grants have none
		isPolicy = isPolicy || slices.Contains(guardrails, p.URI)
		if !isPolicy || !slices.Contains(c.RelevantPolicyTypes, p.Type) || r.Explicit && !c.isDeniedBy(p.URI) {
			continue
		}
		name := p.URI
		if p.Inline {
			_, name, _ = strings.Cut(strings.TrimPrefix(p.URI, "inline:"), ":")
		}
		r.Policies = append(r.Policies, Policy{name, document, e.Denying[p.URI]})
	}
	return r
}

func (c *Check) isDeniedBy(uri string) bool {
	return slices.ContainsFunc(c.MatchedPolicies, func(p MatchedPolicy) bool {
		return p.URI == uri && slices.ContainsFunc(p.MatchedStatements, func(s MatchedStatement) bool { return s.EvaluatedEffect == "DENY" })
	})
}
