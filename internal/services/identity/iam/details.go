package iam

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/identity"
)

// detail is an item of GetAccountAuthorizationDetails: an entity or a managed policy.
type detail struct {
	order  string // unique among the items
	entity *identity.Entity
	policy *identity.ManagedPolicy
}

// getDetails returns the account's entities and policies with their documents. Documents are large, so a page has at most
// defaultItems. IAM may return fewer items than MaxItems, too.
func (s account) getDetails(ctx context.Context, c *operation.Call, in *iam.GetAccountAuthorizationDetailsInput) (*iam.GetAccountAuthorizationDetailsOutput, error) {
	used, err := s.usages(ctx, c.Scope.Account)
	if err != nil {
		return nil, err
	}
	all, err := s.details(ctx, c.Scope.Account, in.Filter, used)
	if err != nil {
		return nil, err
	}
	p, err := paged(all, in.Marker, new(min(aws.ToInt32(in.MaxItems), defaultItems)), func(d detail) string { return d.order })
	if err != nil {
		return nil, err
	}
	profiles, err := s.InstanceProfiles(ctx, c.Scope.Account)
	if err != nil {
		return nil, err
	}
	out := &iam.GetAccountAuthorizationDetailsOutput{
		IsTruncated: p.truncated, Marker: p.marker, UserDetailList: []types.UserDetail{}, GroupDetailList: []types.GroupDetail{},
		RoleDetailList: []types.RoleDetail{}, Policies: []types.ManagedPolicyDetail{},
	}
	for _, d := range p.items {
		if d.entity != nil {
			err = s.addEntityDetail(ctx, out, d.entity, profiles)
		} else {
			err = s.addPolicyDetail(ctx, out, d.policy.ARN(), used)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// details returns the sorted items of the types in filter, or of all types. It includes an AWS policy only if the account uses it.
func (s account) details(ctx context.Context, id string, filter []types.EntityType, used map[string]usage) (all []detail, _ error) {
	selected := func(t types.EntityType) bool { return len(filter) == 0 || slices.Contains(filter, t) }
	for kind := range listedKinds {
		if !selected(types.EntityType(word(kind))) {
			continue
		}
		some, err := s.Entities(ctx, id, kind)
		if err != nil {
			return nil, err
		}
		for _, e := range some {
			all = append(all, detail{order: string(kind) + " " + entityOrder(e), entity: e})
		}
	}
	if selected(types.EntityTypeLocalManagedPolicy) {
		own, err := s.Policies(ctx, id)
		if err != nil {
			return nil, err
		}
		for _, p := range own {
			all = append(all, detail{order: "policy " + strings.ToLower(p.Name), policy: p})
		}
	}
	for name := range used {
		if p := identity.AWSPolicies[name]; p != nil && selected(types.EntityTypeAWSManagedPolicy) {
			all = append(all, detail{order: "aws " + p.Name, policy: p})
		}
	}
	slices.SortFunc(all, func(a, b detail) int { return strings.Compare(a.order, b.order) })
	return all, nil
}

func (s account) addEntityDetail(ctx context.Context, out *iam.GetAccountAuthorizationDetailsOutput, e *identity.Entity, profiles []*identity.InstanceProfile) error {
	name, created, attached, tags := aws.String(e.ARN()), wholeSeconds(e.Created), operation.Each(e.Attached, renderAttached), operation.Each(e.Tags, renderTag)
	inline := operation.Each(e.Inline, func(p identity.Inline) types.PolicyDetail {
		return types.PolicyDetail{PolicyName: &p.Name, PolicyDocument: encoded(p.Document)}
	})
	switch e.Kind {
	case identity.User:
		out.UserDetailList = append(out.UserDetailList, types.UserDetail{
			Arn: name, UserName: &e.Name, UserId: &e.ID, Path: &e.Path, CreateDate: created, AttachedManagedPolicies: attached, UserPolicyList: inline,
			GroupList: append([]string{}, e.Groups...), PermissionsBoundary: renderBoundary(e), Tags: tags,
		})
	case identity.Group:
		out.GroupDetailList = append(out.GroupDetailList, types.GroupDetail{
			Arn: name, GroupName: &e.Name, GroupId: &e.ID, Path: &e.Path, CreateDate: created, AttachedManagedPolicies: attached, GroupPolicyList: inline,
		})
	case identity.Role:
		trust, err := currentTrust(ctx, s, e)
		if err != nil {
			return err
		}
		own, err := s.renderProfiles(ctx, withRole(profiles, e)...)
		if err != nil {
			return err
		}
		out.RoleDetailList = append(out.RoleDetailList, types.RoleDetail{
			Arn: name, RoleName: &e.Name, RoleId: &e.ID, Path: &e.Path, CreateDate: created, AttachedManagedPolicies: attached, RolePolicyList: inline,
			AssumeRolePolicyDocument: encoded(trust), InstanceProfileList: own, PermissionsBoundary: renderBoundary(e), Tags: tags,
			RoleLastUsed: &types.RoleLastUsed{},
		})
	}
	return nil
}

// addPolicyDetail adds the policy with an ARN and its versions, newest first.
func (s account) addPolicyDetail(ctx context.Context, out *iam.GetAccountAuthorizationDetailsOutput, name string, used map[string]usage) error {
	p, err := identity.FindPolicy(ctx, s, name)
	if isMissing(err) {
		return nil // it was deleted after it was listed
	}
	if err != nil {
		return err
	}
	versions := operation.Each(p.Versions, func(v identity.PolicyVersion) types.PolicyVersion { return *renderVersion(&v, p, true) })
	slices.Reverse(versions)
	r := renderPolicy(p, used[name])
	out.Policies = append(out.Policies, types.ManagedPolicyDetail{
		Arn: r.Arn, PolicyName: r.PolicyName, PolicyId: r.PolicyId, Path: r.Path, Description: r.Description, IsAttachable: r.IsAttachable,
		CreateDate: r.CreateDate, UpdateDate: r.UpdateDate, DefaultVersionId: r.DefaultVersionId, PolicyVersionList: versions,
		AttachmentCount: r.AttachmentCount, PermissionsBoundaryUsageCount: r.PermissionsBoundaryUsageCount,
	})
	return nil
}
