package operator

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/organizations"
)

// CheckPolicyInput has the text of a policy, which need not be stored anywhere.
type CheckPolicyInput struct {
	PolicyDocument *string
	PolicyType     *string // a key of policyTypes
	KeyId          *string // the key that a key policy is for; nil for a new key
}

// CheckPolicyOutput says why the policy would be refused, or what in it never matches.
type CheckPolicyOutput struct{ Findings []PolicyFinding }

// PolicyFinding is one of the policy's faults.
type PolicyFinding struct {
	FindingType *string // "ERROR" if the policy would be refused, or "WARNING"
	Statement   *int64  // counted from 1; nil if the finding concerns the whole policy
	Element     *string // the principal that does not exist, or the action, resource, condition key or value that never matches
	Text        *string
}

var policyTypes = map[string]policy.Kind{
	"KEY_POLICY": policy.Resource, "IDENTITY_POLICY": policy.Identity, "TRUST_POLICY": policy.Trust,
	"SERVICE_CONTROL_POLICY": policy.ServiceControl, "RESOURCE_CONTROL_POLICY": policy.ResourceControl,
}

func (s *KeyService) checkPolicy(ctx context.Context, c *operation.Call, in *CheckPolicyInput) (_ *CheckPolicyOutput, err error) {
	var found []policy.Finding
	if kind := policyTypes[*in.PolicyType]; kind.IsGuardrail() {
		found = organizations.Findings(kind, *in.PolicyDocument)
	} else if kind != policy.Resource {
		found = policy.FindingsIn(kind, *in.PolicyDocument)
	} else if found, err = s.Keys.Access.PolicyFindings(ctx, c, aws.ToString(in.KeyId), *in.PolicyDocument); err != nil {
		return nil, err
	}
	out := &CheckPolicyOutput{Findings: []PolicyFinding{}}
	for _, f := range found {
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
