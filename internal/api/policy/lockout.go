package policy

import "fmt"

// Lockout returns why key policy p does not allow r's principal to replace the policy later, either directly or through its account. It
// returns nil if p does. IAM policies are assumed to allow it (AWS KMS API Reference, PutKeyPolicy, BypassPolicyLockoutSafetyCheck).
// Conditions must be met by the current request.
func Lockout(p *Policy, r *Request) *Finding {
	alone := Principal{}
	if r.Principal != nil {
		alone = *r.Principal
		alone.Identity, alone.Boundary, alone.Session = nil, nil, nil
	}
	later := *r
	later.Principal, later.Action, later.ResourcePolicy = &alone, "kms:PutKeyPolicy", p
	e := newEvaluation(&later)
	refusal := func(at Source, format string, args ...any) *Finding {
		text := alone.ARN + " would be unable to change the policy again, because " + fmt.Sprintf(format, args...)
		return &Finding{Statement: at.Statement, Sid: at.Sid, Text: text, Refused: true}
	}
	if by, denied := e.denied(); denied {
		return refusal(by, "this statement denies kms:PutKeyPolicy")
	}
	closest, _ := e.byResource()
	switch {
	case e.foreign:
		return refusal(Source{}, "the key belongs to another account")
	case e.cost > maxCost:
		return refusal(Source{}, "the policy takes too long to evaluate")
	case closest != unrelated:
		return nil
	}
	for i := range p.allows {
		if rule := &p.allows[i]; rule.relation(&alone) != unrelated && e.matchesAction(rule) != rule.notAction {
			return refusal(rule.from, "the Resource or Condition of this statement does not match its kms:PutKeyPolicy request")
		}
	}
	return refusal(Source{}, `no statement allows it to call kms:PutKeyPolicy; add {"Effect": "Allow", "Principal": {"AWS": "%s"}, "Action": "kms:*", "Resource": "*"}`,
		alone.Account)
}
