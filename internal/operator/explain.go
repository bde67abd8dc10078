package operator

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
)

// onPrincipal makes the row ask for permission on the principal that the input names. For principals of other accounts,
// the operation is a power.
func (s *PeopleService) onPrincipal(row operation.Row) operation.Row {
	return row.WithResources(func(_ context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		name := *in.(*ExplainPermissionInput).PrincipalArn
		owner := c.Caller.Account
		if a, err := arn.Parse(name); err == nil {
			owner = a.Account
		}
		if owner != c.Caller.Account && !s.inFirstAccount(c) {
			return nil, denied(c, row.Name, "the principal belongs to another account")
		}
		return []operation.Resource{{ARN: name, Owner: owner, Power: owner != c.Caller.Account}}, nil
	})
}

// explainPermission decides as a call of the principal would be decided now.
func (s *PeopleService) explainPermission(ctx context.Context, c *operation.Call, in *ExplainPermissionInput) (*ExplainPermissionOutput, error) {
	p, err := s.Identity.PrincipalNamed(ctx, *in.PrincipalArn)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "there is no principal %q", *in.PrincipalArn)
	}
	if err != nil {
		return nil, err
	}
	power := s.isPower(*in.ActionName)
	if power && p.Account != s.FirstAccount {
		return nil, fault.New("ValidationException", "%s is never allowed in account %s: %s.", *in.ActionName, p.Account, onlyFirstAccount)
	}
	d, err := s.Keys.Access.Explain(ctx, access.Explain{
		Principal: p, Region: c.Scope.Region, Action: *in.ActionName, Power: power, Key: aws.ToString(in.KeyId),
		Context: in.Context, EncryptionContext: in.EncryptionContext,
	})
	if err != nil {
		return nil, err
	}
	out := &ExplainPermissionOutput{Allowed: &d.Allowed, Message: operation.Optional(d.Message), Organization: operation.Optional(p.Organization)}
	key, err := arn.Parse(aws.ToString(in.KeyId))
	if err == nil && key.Account != c.Caller.Account && !s.mayUse(c, operation.Resource{ARN: *in.PrincipalArn, Owner: p.Account}) {
		return out, nil // the policies and grants of another account's key are not for its users to read
	}
	out.KeyArn = operation.Optional(d.KeyARN)
	out.Warnings = d.Findings
	out.Reason, out.By = operation.Optional(string(d.Reason)), operation.Optional(d.By.String())
	if d.Reason == policy.ClosedAccount {
		out.By = nil // no policy has a say
	}
	if d.Through.Kind != "" || d.Through.Grant != "" {
		out.Through = operation.Optional(d.Through.String())
	}
	return out, nil
}
