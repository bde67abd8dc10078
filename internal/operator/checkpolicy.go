package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
)

// CheckPolicyInput has the text of a policy, which need not be stored anywhere.
type CheckPolicyInput struct {
	PolicyDocument *string
	PolicyType     *string // a key of policyTypes
}

// CheckPolicyOutput says why the policy would be refused, or what in it never matches.
type CheckPolicyOutput struct{ Findings []PolicyFinding }

// PolicyFinding is one of the policy's faults.
type PolicyFinding struct {
	FindingType *string // "ERROR" if the policy would be refused, or "WARNING"
	Statement   *int64  // counted from 1; nil if the finding concerns the whole policy
	Element     *string // the action, resource, condition key or value that never matches
	Text        *string
}

var policyTypes = map[string]policy.Kind{"KEY_POLICY": policy.Resource, "IDENTITY_POLICY": policy.Identity, "TRUST_POLICY": policy.Trust}

func (s *Service) checkPolicy(_ context.Context, _ *operation.Call, in *CheckPolicyInput) (*CheckPolicyOutput, error) {
	out := &CheckPolicyOutput{Findings: []PolicyFinding{}}
	for _, f := range policy.FindingsIn(policyTypes[*in.PolicyType], *in.PolicyDocument) {
		severity := "WARNING"
		if f.Refused {
			severity = "ERROR"
		}
		finding := PolicyFinding{FindingType: &severity, Element: operation.Optional(f.Element), Text: &f.Text}
		if n := int64(f.Statement); n > 0 {
			finding.Statement = &n
		}
		out.Findings = append(out.Findings, finding)
	}
	return out, nil
}
