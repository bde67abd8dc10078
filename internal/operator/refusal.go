package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/services/iamtoolbox"
)

// ExplainRefusalInput names a refusal by the ID at the end of its message.
type ExplainRefusalInput struct{ AuthorizationId *string }

// ExplainRefusalOutput has the policies that decided, as they were at the time of the refusal.
type ExplainRefusalOutput struct {
	ActionName *string
	Resource   *string
	Reasons    []RefusalReason
}

// RefusalReason is a check that the request failed.
type RefusalReason struct {
	CheckType *string         // see iamtoolbox.Reason
	Explicit  *bool           // a statement denied the request; otherwise none allowed it
	Policies  []RefusalPolicy // the denying policies if Explicit, otherwise all policies of the check
}

// RefusalPolicy is a policy that took part in a refusal.
type RefusalPolicy struct {
	PolicyName        *string
	PolicyDocument    *string
	DenyingStatements []int64 // counted from 1
}

// Refusals are the stored evaluations of denied requests.
type Refusals interface {
	Verdict(ctx context.Context, account, id string) (iamtoolbox.Verdict, error)
}

// likeIAMToolbox makes the row need the permissions of the two operations whose answers it combines.
func likeIAMToolbox(row operation.Row) operation.Row {
	return needing(row, "iam:GetRequestAuthorizationDetails", "iam:GetRequestAuthorizationPolicy")
}

func (s *PeopleService) explainRefusal(ctx context.Context, c *operation.Call, in *ExplainRefusalInput) (*ExplainRefusalOutput, error) {
	v, err := s.Refusals.Verdict(ctx, c.Scope.Account, *in.AuthorizationId)
	if err != nil {
		return nil, err
	}
	out := &ExplainRefusalOutput{ActionName: &v.Action, Resource: &v.Resource, Reasons: []RefusalReason{}}
	for _, r := range v.Reasons {
		reason := RefusalReason{&r.CheckType, &r.Explicit, []RefusalPolicy{}}
		for _, p := range r.Policies {
			reason.Policies = append(reason.Policies, RefusalPolicy{&p.Name, operation.Optional(string(p.Document)), statementNumbers(p.Denying)})
		}
		out.Reasons = append(out.Reasons, reason)
	}
	return out, nil
}

func statementNumbers(all []int) []int64 {
	return operation.Each(all, func(n int) int64 { return int64(n) })
}
