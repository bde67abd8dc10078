package iam

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

func (s policies) inlineRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.User, operation.Write("PutUserPolicy", s.putUserPolicy, "UserName", "PolicyName", "PolicyDocument")),
		s.onEntity(identity.User, operation.Read("GetUserPolicy", s.getUserPolicy, "UserName", "PolicyName")),
		s.onEntity(identity.User, operation.Read("ListUserPolicies", s.listUserPolicies, "UserName", "Marker", "MaxItems")),
		s.onEntity(identity.User, operation.Write("DeleteUserPolicy", s.deleteUserPolicy, "UserName", "PolicyName")),
		s.onEntity(identity.Group, operation.Write("PutGroupPolicy", s.putGroupPolicy, "GroupName", "PolicyName", "PolicyDocument")),
		s.onEntity(identity.Group, operation.Read("GetGroupPolicy", s.getGroupPolicy, "GroupName", "PolicyName")),
		s.onEntity(identity.Group, operation.Read("ListGroupPolicies", s.listGroupPolicies, "GroupName", "Marker", "MaxItems")),
		s.onEntity(identity.Group, operation.Write("DeleteGroupPolicy", s.deleteGroupPolicy, "GroupName", "PolicyName")),
		s.onEntity(identity.Role, operation.Write("PutRolePolicy", s.putRolePolicy, "RoleName", "PolicyName", "PolicyDocument")),
		s.onEntity(identity.Role, operation.Read("GetRolePolicy", s.getRolePolicy, "RoleName", "PolicyName")),
		s.onEntity(identity.Role, operation.Read("ListRolePolicies", s.listRolePolicies, "RoleName", "Marker", "MaxItems")),
		s.onEntity(identity.Role, operation.Write("DeleteRolePolicy", s.deleteRolePolicy, "RoleName", "PolicyName")),
	}
}

// maxInline is the maximum total size of an entity's inline policies, as counted by policy.Size.
var maxInline = map[identity.Kind]int{identity.User: 2048, identity.Group: 5120, identity.Role: 10240}

// putInline adds an inline policy or replaces the one with the same name.
func (s policies) putInline(ctx context.Context, c *operation.Call, kind identity.Kind, name, policyName, document *string) (*operation.Void, error) {
	if _, err := policy.ParseIdentity([]byte(*document)); err != nil {
		return nil, MalformedPolicy(err)
	}
	s.warn(policy.Identity, *policyName, *document)
	return nil, s.updateModifiable(ctx, c, kind, name, func(_ identity.Tx, e *identity.Entity) error {
		i, found := findInline(e, *policyName)
		if !found {
			e.Inline = slices.Insert(e.Inline, i, identity.Inline{})
		}
		e.Inline[i] = identity.Inline{Name: *policyName, Document: *document}
		total := 0
		for _, p := range e.Inline {
			total += policy.Size(p.Document)
		}
		if total > maxInline[kind] {
			return limitExceeded("Maximum policy size of %d bytes exceeded for %s %s", maxInline[kind], kind, e.Name)
		}
		return nil
	})
}

// findInline returns the index of an inline policy, or the index at which to insert it.
func findInline(e *identity.Entity, name string) (int, bool) {
	return slices.BinarySearchFunc(e.Inline, strings.ToLower(name), func(p identity.Inline, name string) int {
		return strings.Compare(strings.ToLower(p.Name), name)
	})
}

func noInline(kind identity.Kind, name string) error {
	return noSuchEntity("The %s policy with name %s cannot be found.", kind, name)
}

// inlinePolicy returns the names of an entity and its inline policy, and the policy's document.
func (s policies) inlinePolicy(ctx context.Context, c *operation.Call, kind identity.Kind, name, policy *string) (_, _, document *string, err error) {
	e, err := entity(ctx, s, c.Scope.Account, kind, *name)
	if err != nil {
		return nil, nil, nil, err
	}
	i, found := findInline(e, *policy)
	if !found {
		return nil, nil, nil, noInline(kind, *policy)
	}
	return &e.Name, &e.Inline[i].Name, encoded(e.Inline[i].Document), nil
}

// inlineNames returns one page of the names of an entity's inline policies.
func (s policies) inlineNames(ctx context.Context, c *operation.Call, kind identity.Kind, name string, marker *string, most *int32) (page[string], error) {
	e, err := entity(ctx, s, c.Scope.Account, kind, name)
	if err != nil {
		return page[string]{}, err
	}
	return paged(operation.Each(e.Inline, func(p identity.Inline) string { return p.Name }), marker, most, strings.ToLower)
}

func (s policies) deleteInline(ctx context.Context, c *operation.Call, kind identity.Kind, name, policyName *string) (*operation.Void, error) {
	return nil, s.updateModifiable(ctx, c, kind, name, func(_ identity.Tx, e *identity.Entity) error {
		i, found := findInline(e, *policyName)
		if !found {
			return noInline(kind, *policyName)
		}
		e.Inline = slices.Delete(e.Inline, i, i+1)
		return nil
	})
}

func (s policies) putUserPolicy(ctx context.Context, c *operation.Call, in *iam.PutUserPolicyInput) (*operation.Void, error) {
	return s.putInline(ctx, c, identity.User, in.UserName, in.PolicyName, in.PolicyDocument)
}

func (s policies) putGroupPolicy(ctx context.Context, c *operation.Call, in *iam.PutGroupPolicyInput) (*operation.Void, error) {
	return s.putInline(ctx, c, identity.Group, in.GroupName, in.PolicyName, in.PolicyDocument)
}

func (s policies) putRolePolicy(ctx context.Context, c *operation.Call, in *iam.PutRolePolicyInput) (*operation.Void, error) {
	return s.putInline(ctx, c, identity.Role, in.RoleName, in.PolicyName, in.PolicyDocument)
}

func (s policies) getUserPolicy(ctx context.Context, c *operation.Call, in *iam.GetUserPolicyInput) (*iam.GetUserPolicyOutput, error) {
	user, policy, document, err := s.inlinePolicy(ctx, c, identity.User, in.UserName, in.PolicyName)
	return &iam.GetUserPolicyOutput{UserName: user, PolicyName: policy, PolicyDocument: document}, err
}

func (s policies) getGroupPolicy(ctx context.Context, c *operation.Call, in *iam.GetGroupPolicyInput) (*iam.GetGroupPolicyOutput, error) {
	group, policy, document, err := s.inlinePolicy(ctx, c, identity.Group, in.GroupName, in.PolicyName)
	return &iam.GetGroupPolicyOutput{GroupName: group, PolicyName: policy, PolicyDocument: document}, err
}

func (s policies) getRolePolicy(ctx context.Context, c *operation.Call, in *iam.GetRolePolicyInput) (*iam.GetRolePolicyOutput, error) {
	role, policy, document, err := s.inlinePolicy(ctx, c, identity.Role, in.RoleName, in.PolicyName)
	return &iam.GetRolePolicyOutput{RoleName: role, PolicyName: policy, PolicyDocument: document}, err
}

func (s policies) listUserPolicies(ctx context.Context, c *operation.Call, in *iam.ListUserPoliciesInput) (*iam.ListUserPoliciesOutput, error) {
	p, err := s.inlineNames(ctx, c, identity.User, *in.UserName, in.Marker, in.MaxItems)
	return &iam.ListUserPoliciesOutput{PolicyNames: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s policies) listGroupPolicies(ctx context.Context, c *operation.Call, in *iam.ListGroupPoliciesInput) (*iam.ListGroupPoliciesOutput, error) {
	p, err := s.inlineNames(ctx, c, identity.Group, *in.GroupName, in.Marker, in.MaxItems)
	return &iam.ListGroupPoliciesOutput{PolicyNames: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s policies) listRolePolicies(ctx context.Context, c *operation.Call, in *iam.ListRolePoliciesInput) (*iam.ListRolePoliciesOutput, error) {
	p, err := s.inlineNames(ctx, c, identity.Role, *in.RoleName, in.Marker, in.MaxItems)
	return &iam.ListRolePoliciesOutput{PolicyNames: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s policies) deleteUserPolicy(ctx context.Context, c *operation.Call, in *iam.DeleteUserPolicyInput) (*operation.Void, error) {
	return s.deleteInline(ctx, c, identity.User, in.UserName, in.PolicyName)
}

func (s policies) deleteGroupPolicy(ctx context.Context, c *operation.Call, in *iam.DeleteGroupPolicyInput) (*operation.Void, error) {
	return s.deleteInline(ctx, c, identity.Group, in.GroupName, in.PolicyName)
}

func (s policies) deleteRolePolicy(ctx context.Context, c *operation.Call, in *iam.DeleteRolePolicyInput) (*operation.Void, error) {
	return s.deleteInline(ctx, c, identity.Role, in.RoleName, in.PolicyName)
}
