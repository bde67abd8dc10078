package iam

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

func (s policies) attachmentRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.User, operation.Write("AttachUserPolicy", s.attachUserPolicy, "UserName", "PolicyArn")),
		s.onEntity(identity.User, operation.Write("DetachUserPolicy", s.detachUserPolicy, "UserName", "PolicyArn")),
		s.onEntity(identity.User, operation.Read("ListAttachedUserPolicies", s.listAttachedUserPolicies, "UserName", "PathPrefix", "Marker", "MaxItems")),
		s.onEntity(identity.Group, operation.Write("AttachGroupPolicy", s.attachGroupPolicy, "GroupName", "PolicyArn")),
		s.onEntity(identity.Group, operation.Write("DetachGroupPolicy", s.detachGroupPolicy, "GroupName", "PolicyArn")),
		s.onEntity(identity.Group, operation.Read("ListAttachedGroupPolicies", s.listAttachedGroupPolicies, "GroupName", "PathPrefix", "Marker", "MaxItems")),
		s.onEntity(identity.Role, operation.Write("AttachRolePolicy", s.attachRolePolicy, "RoleName", "PolicyArn")),
		s.onEntity(identity.Role, operation.Write("DetachRolePolicy", s.detachRolePolicy, "RoleName", "PolicyArn")),
		s.onEntity(identity.Role, operation.Read("ListAttachedRolePolicies", s.listAttachedRolePolicies, "RoleName", "PathPrefix", "Marker", "MaxItems")),
	}
}

// maxAttached limits the managed policies of a user, a group or a role.
const maxAttached = 10

// checkUnreserved refuses the policies of service-linked roles, which can be neither attached nor used as a boundary.
func checkUnreserved(kind identity.Kind, policy string) error {
	if linkedPolicies[policy] {
		return fault.New("PolicyNotAttachable", "Cannot attach AWS reserved policy to an IAM %s.", kind)
	}
	return nil
}

// AttachablePolicy returns a policy that the account can attach.
func AttachablePolicy(ctx context.Context, r identity.Reader, account, name string) (*identity.ManagedPolicy, error) {
	p, err := usablePolicy(ctx, r, account, name)
	if isMissing(err) {
		return nil, notAttachable(name)
	}
	return p, err
}

// attach does nothing if the policy is attached already.
func (s policies) attach(ctx context.Context, c *operation.Call, kind identity.Kind, name, policy *string) (*operation.Void, error) {
	if !isPolicyARN(*policy) {
		return nil, invalidPolicyARN(*policy)
	}
	return nil, s.updateModifiable(ctx, c, kind, name, func(tx identity.Tx, e *identity.Entity) error {
		if err := checkUnreserved(kind, *policy); err != nil {
			return err
		}
		if _, err := AttachablePolicy(ctx, tx, e.Account, *policy); err != nil {
			return err
		}
		switch {
		case slices.Contains(e.Attached, *policy):
			return nil
		case len(e.Attached) >= maxAttached:
			return overQuota("PoliciesPer"+word(kind), maxAttached)
		}
		e.Attached = append(e.Attached, *policy)
		return nil
	})
}

func (s policies) detach(ctx context.Context, c *operation.Call, kind identity.Kind, name, policy *string) (*operation.Void, error) {
	if err := checkPolicyARN(*policy); err != nil {
		return nil, err
	}
	return nil, s.updateModifiable(ctx, c, kind, name, func(_ identity.Tx, e *identity.Entity) error {
		i := slices.Index(e.Attached, *policy)
		if i < 0 {
			return noSuchEntity("Policy %s was not found.", *policy)
		}
		e.Attached = slices.Delete(e.Attached, i, i+1)
		return nil
	})
}

// attached returns one page of an entity's managed policies, sorted by ARN.
func (s policies) attached(ctx context.Context, c *operation.Call, kind identity.Kind, name, prefix, marker *string, most *int32) (page[types.AttachedPolicy], error) {
	e, err := entity(ctx, s, c.Scope.Account, kind, *name)
	if err != nil {
		return page[types.AttachedPolicy]{}, err
	}
	arns := slices.DeleteFunc(slices.Clone(e.Attached), func(name string) bool { return !strings.Contains(name, ":policy"+cmp.Or(aws.ToString(prefix), "/")) })
	slices.SortFunc(arns, func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) })
	return paged(operation.Each(arns, renderAttached), marker, most, func(p types.AttachedPolicy) string { return strings.ToLower(*p.PolicyArn) })
}

func renderAttached(name string) types.AttachedPolicy {
	return types.AttachedPolicy{PolicyArn: aws.String(name), PolicyName: aws.String(name[strings.LastIndexByte(name, '/')+1:])}
}

func (s policies) attachUserPolicy(ctx context.Context, c *operation.Call, in *iam.AttachUserPolicyInput) (*operation.Void, error) {
	return s.attach(ctx, c, identity.User, in.UserName, in.PolicyArn)
}

func (s policies) attachGroupPolicy(ctx context.Context, c *operation.Call, in *iam.AttachGroupPolicyInput) (*operation.Void, error) {
	return s.attach(ctx, c, identity.Group, in.GroupName, in.PolicyArn)
}

func (s policies) attachRolePolicy(ctx context.Context, c *operation.Call, in *iam.AttachRolePolicyInput) (*operation.Void, error) {
	return s.attach(ctx, c, identity.Role, in.RoleName, in.PolicyArn)
}

func (s policies) detachUserPolicy(ctx context.Context, c *operation.Call, in *iam.DetachUserPolicyInput) (*operation.Void, error) {
	return s.detach(ctx, c, identity.User, in.UserName, in.PolicyArn)
}

func (s policies) detachGroupPolicy(ctx context.Context, c *operation.Call, in *iam.DetachGroupPolicyInput) (*operation.Void, error) {
	return s.detach(ctx, c, identity.Group, in.GroupName, in.PolicyArn)
}

func (s policies) detachRolePolicy(ctx context.Context, c *operation.Call, in *iam.DetachRolePolicyInput) (*operation.Void, error) {
	return s.detach(ctx, c, identity.Role, in.RoleName, in.PolicyArn)
}

func (s policies) listAttachedUserPolicies(ctx context.Context, c *operation.Call, in *iam.ListAttachedUserPoliciesInput) (*iam.ListAttachedUserPoliciesOutput, error) {
	p, err := s.attached(ctx, c, identity.User, in.UserName, in.PathPrefix, in.Marker, in.MaxItems)
	return &iam.ListAttachedUserPoliciesOutput{AttachedPolicies: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s policies) listAttachedGroupPolicies(ctx context.Context, c *operation.Call, in *iam.ListAttachedGroupPoliciesInput) (*iam.ListAttachedGroupPoliciesOutput, error) {
	p, err := s.attached(ctx, c, identity.Group, in.GroupName, in.PathPrefix, in.Marker, in.MaxItems)
	return &iam.ListAttachedGroupPoliciesOutput{AttachedPolicies: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s policies) listAttachedRolePolicies(ctx context.Context, c *operation.Call, in *iam.ListAttachedRolePoliciesInput) (*iam.ListAttachedRolePoliciesOutput, error) {
	p, err := s.attached(ctx, c, identity.Role, in.RoleName, in.PathPrefix, in.Marker, in.MaxItems)
	return &iam.ListAttachedRolePoliciesOutput{AttachedPolicies: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}
