package iam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

func (s policies) policyRows() []operation.Row {
	return []operation.Row{
		operation.Write("CreatePolicy", s.createPolicy, "PolicyName", "Path", "PolicyDocument", "Description", "Tags").WithResources(newPolicy),
		s.onPolicy(operation.Read("GetPolicy", s.getPolicy, "PolicyArn")),
		within("policy", operation.Read("ListPolicies", s.listPolicies, "Scope", "OnlyAttached", "PathPrefix", "PolicyUsageFilter", "Marker", "MaxItems")),
		s.onPolicy(operation.Write("DeletePolicy", s.deletePolicy, "PolicyArn")),
		s.onPolicy(operation.Write("CreatePolicyVersion", s.createPolicyVersion, "PolicyArn", "PolicyDocument", "SetAsDefault")),
		s.onPolicy(operation.Read("GetPolicyVersion", s.getPolicyVersion, "PolicyArn", "VersionId")),
		s.onPolicy(operation.Read("ListPolicyVersions", s.listPolicyVersions, "PolicyArn", "Marker", "MaxItems")),
		s.onPolicy(operation.Write("SetDefaultPolicyVersion", s.setDefaultPolicyVersion, "PolicyArn", "VersionId")),
		s.onPolicy(operation.Write("DeletePolicyVersion", s.deletePolicyVersion, "PolicyArn", "VersionId")),
		s.onPolicy(operation.Read("ListEntitiesForPolicy", s.listEntitiesForPolicy, "PolicyArn", "EntityFilter", "PathPrefix", "PolicyUsageFilter", "Marker", "MaxItems")),
		s.onPolicy(operation.Write("TagPolicy", s.tagPolicy, "PolicyArn", "Tags")),
		s.onPolicy(operation.Write("UntagPolicy", s.untagPolicy, "PolicyArn", "TagKeys")),
		s.onPolicy(operation.Read("ListPolicyTags", s.listPolicyTags, "PolicyArn", "Marker", "MaxItems")),
	}
}

const (
	maxPolicies    = 1500 // of an account
	maxVersions    = 5
	maxManagedSize = 6144 // of a document, as counted by policy.Size
)

// newPolicy returns the resource that CreatePolicy needs permission for.
func newPolicy(_ context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
	name := "policy" + cmp.Or(member(in, "Path"), "/") + member(in, "PolicyName")
	return []operation.Resource{{ARN: arn.IAM(c.Scope.Account, name), Shown: "policy " + member(in, "PolicyName"), Keys: requestKeys(in)}}, nil
}

// onPolicy makes the row need permission for the policy that the input names.
func (s policies) onPolicy(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		keys := requestKeys(in)
		name := member(in, "PolicyArn")
		p, err := identity.FindPolicy(ctx, s, name)
		if err != nil && !isMissing(err) {
			return nil, err
		}
		if err == nil {
			AddResourceTags(keys, p.Tags)
		}
		return []operation.Resource{{ARN: name, Shown: "policy " + name, Keys: keys}}, nil
	})
}

func (s policies) createPolicy(ctx context.Context, c *operation.Call, in *iam.CreatePolicyInput) (*iam.CreatePolicyOutput, error) {
	path, err := checkPath(in.Path)
	if err != nil {
		return nil, err
	}
	tags, err := ParseTags(in.Tags, exactCase)
	if err != nil {
		return nil, err
	}
	if err := s.checkManaged(*in.PolicyName, *in.PolicyDocument); err != nil {
		return nil, err
	}
	now := s.Now()
	p := &identity.ManagedPolicy{
		Account: c.Scope.Account, Name: *in.PolicyName, ID: identity.NewID(identity.PolicyPrefix), Path: path, Description: aws.ToString(in.Description),
		Created: now, Updated: now, Default: "v1", Versions: []identity.PolicyVersion{{ID: "v1", Document: *in.PolicyDocument, Created: now}}, Next: 2, Tags: tags,
	}
	c.AddResource("AWS::IAM::Policy", p.ARN())
	c.Event.Response.Add("policy", audit.Members{
		{Name: "policyName", Value: p.Name}, {Name: "policyId", Value: p.ID}, {Name: "arn", Value: p.ARN()}, {Name: "path", Value: p.Path},
		{Name: "defaultVersionId", Value: p.Default}, {Name: "createDate", Value: p.Created},
	})
	err = s.Change(ctx, c.Event, func(tx identity.Tx) error {
		if err := checkQuota(ctx, tx, p.Account, identity.AllPolicies, "PoliciesPerAccount", maxPolicies); err != nil {
			return err
		}
		if err := tx.InsertPolicy(p); !errors.Is(err, fault.ErrExists) {
			return err
		}
		return alreadyExists("A policy called %s already exists. Duplicate names are not allowed.", p.Name)
	})
	made := renderPolicy(p, usage{})
	made.Tags = optionalTags(p.Tags)
	return &iam.CreatePolicyOutput{Policy: &made}, err
}

// checkManaged checks the document of a managed policy. Its Version must be 2012-10-17.
func (s policies) checkManaged(name, document string) error {
	if policy.Size(document) > maxManagedSize {
		return overQuota("PolicySize", maxManagedSize)
	}
	_, err := policy.ParseManaged([]byte(document))
	if err == nil {
		s.warn(policy.Identity, name, document)
	}
	return MalformedPolicy(err)
}

// usage is how many entities of an account have a policy attached or as their permissions boundary.
type usage struct{ attached, bounds int }

// usageOf returns the usage of a policy in an account.
func usageOf(ctx context.Context, r identity.Reader, account, policy string) (u usage, err error) {
	u.attached, err = r.Count(ctx, account, identity.Attached, policy)
	if err == nil {
		u.bounds, err = r.Count(ctx, account, identity.Bounded, policy)
	}
	return u, err
}

// usages returns the usage of all policies that an account uses, by ARN.
func (s service) usages(ctx context.Context, account string) (map[string]usage, error) {
	attached, err := s.Counts(ctx, account, identity.Attached)
	if err != nil {
		return nil, err
	}
	bounds, err := s.Counts(ctx, account, identity.Bounded)
	all := make(map[string]usage)
	for _, counts := range []map[string]int{attached, bounds} {
		for name := range counts {
			all[name] = usage{attached[name], bounds[name]}
		}
	}
	return all, err
}

func renderPolicy(p *identity.ManagedPolicy, u usage) types.Policy {
	return types.Policy{
		Arn: aws.String(p.ARN()), AttachmentCount: aws.Int32(int32(u.attached)), PermissionsBoundaryUsageCount: aws.Int32(int32(u.bounds)),
		CreateDate: wholeSeconds(p.Created), UpdateDate: wholeSeconds(p.Updated), DefaultVersionId: aws.String(p.Default), Description: operation.Optional(p.Description),
		IsAttachable: true, Path: aws.String(p.Path), PolicyId: aws.String(p.ID), PolicyName: aws.String(p.Name), Tags: operation.Each(p.Tags, renderTag),
	}
}

// usablePolicy returns a policy of AWS or of the account, or fault.ErrNotFound.
func usablePolicy(ctx context.Context, r identity.Reader, account, name string) (*identity.ManagedPolicy, error) {
	p, err := identity.FindPolicy(ctx, r, name)
	if err == nil && p.Account != "" && p.Account != account {
		return nil, fault.ErrNotFound
	}
	return p, err
}

// requirePolicy returns a policy of AWS or of the account, or IAM's error if it does not exist.
func requirePolicy(ctx context.Context, r identity.Reader, c *operation.Call, name string) (*identity.ManagedPolicy, error) {
	if err := checkPolicyARN(name); err != nil {
		return nil, err
	}
	p, err := usablePolicy(ctx, r, c.Scope.Account, name)
	if isMissing(err) {
		return nil, noSuchEntity("Policy %s was not found.", name)
	}
	return p, err
}

// isPolicyARN reports whether name has the format of a managed policy's ARN.
func isPolicyARN(name string) bool {
	a, err := arn.Parse(name)
	return err == nil && a.Service == "iam" && strings.HasPrefix(a.Resource, "policy/")
}

func checkPolicyARN(name string) error {
	if _, err := arn.Parse(name); err != nil {
		return ValidationError("Invalid ARN:  Could not be parsed!")
	}
	if !isPolicyARN(name) {
		return invalidPolicyARN(name)
	}
	return nil
}

func invalidPolicyARN(name string) error { return ValidationError("ARN %s is not valid.", name) }

func (s policies) getPolicy(ctx context.Context, c *operation.Call, in *iam.GetPolicyInput) (*iam.GetPolicyOutput, error) {
	p, err := requirePolicy(ctx, s, c, *in.PolicyArn)
	if err != nil {
		return nil, err
	}
	used, err := usageOf(ctx, s, c.Scope.Account, p.ARN())
	return &iam.GetPolicyOutput{Policy: new(renderPolicy(p, used))}, err
}

func (s policies) listPolicies(ctx context.Context, c *operation.Call, in *iam.ListPoliciesInput) (*iam.ListPoliciesOutput, error) {
	var all []*identity.ManagedPolicy
	if in.Scope != types.PolicyScopeTypeLocal {
		all = slices.Collect(maps.Values(identity.AWSPolicies))
	}
	if in.Scope != types.PolicyScopeTypeAws {
		own, err := s.Policies(ctx, c.Scope.Account)
		if err != nil {
			return nil, err
		}
		all = append(all, own...)
	}
	used, err := s.usages(ctx, c.Scope.Account)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(p *identity.ManagedPolicy) bool {
		u := used[p.ARN()]
		unused := in.OnlyAttached && u == usage{}
		noBoundary := in.PolicyUsageFilter == types.PolicyUsageTypePermissionsBoundary && u.bounds == 0
		return !strings.HasPrefix(p.Path, aws.ToString(in.PathPrefix)) || unused || noBoundary
	})
	key := func(p *identity.ManagedPolicy) string { return strings.ToLower(p.Name + " " + p.Account) }
	slices.SortFunc(all, func(a, b *identity.ManagedPolicy) int { return strings.Compare(key(a), key(b)) })
	p, err := paged(all, in.Marker, in.MaxItems, key)
	return &iam.ListPoliciesOutput{IsTruncated: p.truncated, Marker: p.marker, Policies: operation.Each(p.items, func(p *identity.ManagedPolicy) types.Policy {
		rendered := renderPolicy(p, used[p.ARN()])
		rendered.Tags, rendered.Description = nil, nil // omitted in lists (IAM API Reference, ListPolicies)
		return rendered
	})}, err
}

// updatePolicy changes a policy of the caller's account.
func (s policies) updatePolicy(ctx context.Context, c *operation.Call, name *string, fn func(*identity.ManagedPolicy) error) error {
	return s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := ownPolicy(ctx, tx, c, *name)
		if err != nil {
			return err
		}
		if err := fn(p); err != nil {
			return err
		}
		return tx.UpdatePolicy(p)
	})
}

// ownPolicy returns a policy that the account may change, which excludes AWS's policies.
func ownPolicy(ctx context.Context, r identity.Reader, c *operation.Call, name string) (*identity.ManagedPolicy, error) {
	p, err := requirePolicy(ctx, r, c, name)
	if err == nil && p.Account == "" {
		return nil, AccessDenied("User: %s is not authorized to perform: iam:%s on resource: policy %s",
			c.Caller.ARN, c.Event.Name, name)
	}
	return p, err
}

func (s policies) deletePolicy(ctx context.Context, c *operation.Call, in *iam.DeletePolicyInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := ownPolicy(ctx, tx, c, *in.PolicyArn)
		if err != nil {
			return err
		}
		used, err := usageOf(ctx, tx, p.Account, p.ARN())
		switch {
		case err != nil:
			return err
		case used != usage{}:
			return deleteConflict("Cannot delete a policy attached to entities.")
		case len(p.Versions) > 1:
			return deleteConflict("This policy has more than one version. Before you delete a policy, you must delete the policy's " +
				"versions. The default version is deleted with the policy.")
		}
		return tx.DeletePolicy(p)
	})
}

func (s policies) createPolicyVersion(ctx context.Context, c *operation.Call, in *iam.CreatePolicyVersionInput) (*iam.CreatePolicyVersionOutput, error) {
	if err := s.checkManaged(*in.PolicyArn, *in.PolicyDocument); err != nil {
		return nil, err
	}
	out := &iam.CreatePolicyVersionOutput{}
	err := s.updatePolicy(ctx, c, in.PolicyArn, func(p *identity.ManagedPolicy) error {
		if len(p.Versions) >= maxVersions {
			return limitExceeded("A managed policy can have up to %d versions. Before you create a new version, you must delete an "+
				"existing version.", maxVersions)
		}
		v := identity.PolicyVersion{ID: fmt.Sprintf("v%d", p.Next), Document: *in.PolicyDocument, Created: s.Now()}
		p.Versions, p.Next, p.Updated = append(p.Versions, v), p.Next+1, v.Created
		if in.SetAsDefault {
			p.Default = v.ID
		}
		out.PolicyVersion = renderVersion(&v, p, false)
		c.Event.Response.Add("policyVersion", audit.Members{
			{Name: "versionId", Value: v.ID}, {Name: "isDefaultVersion", Value: in.SetAsDefault}, {Name: "createDate", Value: v.Created},
		})
		return nil
	})
	return out, reworded(err, notAttachable(*in.PolicyArn))
}

func renderVersion(v *identity.PolicyVersion, p *identity.ManagedPolicy, whole bool) *types.PolicyVersion {
	out := &types.PolicyVersion{VersionId: aws.String(v.ID), IsDefaultVersion: v.ID == p.Default, CreateDate: aws.Time(v.Created)}
	if whole {
		out.Document = encoded(v.Document)
	}
	return out
}

// findVersion returns the index of a version.
func findVersion(p *identity.ManagedPolicy, id string) (int, error) {
	i := slices.IndexFunc(p.Versions, func(v identity.PolicyVersion) bool { return v.ID == id })
	if i < 0 {
		return 0, noVersion(p.ARN(), id)
	}
	return i, nil
}

func noVersion(policy, id string) *fault.Error {
	return noSuchEntity("Policy %s version %s does not exist or is not attachable.", policy, id)
}

func notAttachable(policy string) *fault.Error {
	return noSuchEntity("Policy %s does not exist or is not attachable.", policy)
}

// reworded returns instead if err says that something does not exist. IAM's text for a missing policy depends on the
// operation.
func reworded(err error, instead *fault.Error) error {
	if f, ok := fault.As(err); ok && f.Code == instead.Code {
		return instead
	}
	return err
}

func (s policies) getPolicyVersion(ctx context.Context, c *operation.Call, in *iam.GetPolicyVersionInput) (*iam.GetPolicyVersionOutput, error) {
	p, err := requirePolicy(ctx, s, c, *in.PolicyArn)
	if err != nil {
		return nil, reworded(err, noVersion(*in.PolicyArn, *in.VersionId))
	}
	i, err := findVersion(p, *in.VersionId)
	if err != nil {
		return nil, err
	}
	return &iam.GetPolicyVersionOutput{PolicyVersion: renderVersion(&p.Versions[i], p, true)}, nil
}

// listPolicyVersions lists versions, newest first.
func (s policies) listPolicyVersions(ctx context.Context, c *operation.Call, in *iam.ListPolicyVersionsInput) (*iam.ListPolicyVersionsOutput, error) {
	p, err := requirePolicy(ctx, s, c, *in.PolicyArn)
	if err != nil {
		return nil, reworded(err, notAttachable(*in.PolicyArn))
	}
	all := slices.Clone(p.Versions)
	slices.Reverse(all)
	versions, err := paged(all, in.Marker, in.MaxItems, versionOrder)
	return &iam.ListPolicyVersionsOutput{
		IsTruncated: versions.truncated, Marker: versions.marker,
		Versions: operation.Each(versions.items, func(v identity.PolicyVersion) types.PolicyVersion { return *renderVersion(&v, p, false) }),
	}, err
}

// versionOrder is a sort key for versions, newest first.
func versionOrder(v identity.PolicyVersion) string {
	number, _ := strconv.Atoi(strings.TrimPrefix(v.ID, "v")) // IDs are generated by keyward
	return fmt.Sprintf("%010d", math.MaxInt32-number)
}

func (s policies) setDefaultPolicyVersion(ctx context.Context, c *operation.Call, in *iam.SetDefaultPolicyVersionInput) (*operation.Void, error) {
	err := s.updatePolicy(ctx, c, in.PolicyArn, func(p *identity.ManagedPolicy) error {
		p.Default = *in.VersionId
		_, err := findVersion(p, p.Default)
		return err
	})
	return nil, reworded(err, noVersion(*in.PolicyArn, *in.VersionId))
}

func (s policies) deletePolicyVersion(ctx context.Context, c *operation.Call, in *iam.DeletePolicyVersionInput) (*operation.Void, error) {
	err := s.updatePolicy(ctx, c, in.PolicyArn, func(p *identity.ManagedPolicy) error {
		i, err := findVersion(p, *in.VersionId)
		switch {
		case err != nil:
			return err
		case p.Default == *in.VersionId:
			return deleteConflict("Cannot delete the default version of a policy.")
		}
		p.Versions = slices.Delete(p.Versions, i, i+1)
		return nil
	})
	return nil, reworded(err, noVersion(*in.PolicyArn, *in.VersionId))
}

// listedKinds is the order of kinds in listEntitiesForPolicy.
var listedKinds = map[identity.Kind]int{identity.User: 0, identity.Group: 1, identity.Role: 2}

func (s policies) listEntitiesForPolicy(ctx context.Context, c *operation.Call, in *iam.ListEntitiesForPolicyInput) (*iam.ListEntitiesForPolicyOutput, error) {
	p, err := requirePolicy(ctx, s, c, *in.PolicyArn)
	if err != nil {
		return nil, err
	}
	attached, err := s.Listed(ctx, c.Scope.Account, identity.Attached, p.ARN())
	if err != nil {
		return nil, err
	}
	bounded, err := s.Listed(ctx, c.Scope.Account, identity.Bounded, p.ARN())
	if err != nil {
		return nil, err
	}
	having := slices.DeleteFunc(append(attached, bounded...), func(e *identity.Entity) bool {
		otherKind := in.EntityFilter != "" && string(in.EntityFilter) != word(e.Kind)
		return otherKind || !hasPolicy(e, p, in.PolicyUsageFilter)
	})
	order := func(e *identity.Entity) string { return fmt.Sprint(listedKinds[e.Kind], entityOrder(e)) }
	slices.SortFunc(having, func(a, b *identity.Entity) int { return strings.Compare(order(a), order(b)) })
	having = slices.CompactFunc(having, func(a, b *identity.Entity) bool { return a.ID == b.ID }) // attached and as boundary
	part, err := paged(withPathPrefix(having, in.PathPrefix), in.Marker, in.MaxItems, order)
	out := &iam.ListEntitiesForPolicyOutput{
		IsTruncated: part.truncated, Marker: part.marker,
		PolicyUsers: []types.PolicyUser{}, PolicyGroups: []types.PolicyGroup{}, PolicyRoles: []types.PolicyRole{},
	}
	for _, e := range part.items {
		addEntity(out, e)
	}
	return out, err
}

// hasPolicy reports whether the entity has a policy attached, as its boundary, or either, depending on usage.
func hasPolicy(e *identity.Entity, p *identity.ManagedPolicy, usage types.PolicyUsageType) bool {
	attached, bounds := slices.Contains(e.Attached, p.ARN()), e.Boundary == p.ARN()
	switch usage {
	case types.PolicyUsageTypePermissionsPolicy:
		return attached
	case types.PolicyUsageTypePermissionsBoundary:
		return bounds
	default:
		return attached || bounds
	}
}

func addEntity(out *iam.ListEntitiesForPolicyOutput, e *identity.Entity) {
	id, name := aws.String(e.ID), aws.String(e.Name)
	switch e.Kind {
	case identity.User:
		out.PolicyUsers = append(out.PolicyUsers, types.PolicyUser{UserId: id, UserName: name})
	case identity.Group:
		out.PolicyGroups = append(out.PolicyGroups, types.PolicyGroup{GroupId: id, GroupName: name})
	case identity.Role:
		out.PolicyRoles = append(out.PolicyRoles, types.PolicyRole{RoleId: id, RoleName: name})
	}
}

func (s policies) tagPolicy(ctx context.Context, c *operation.Call, in *iam.TagPolicyInput) (*operation.Void, error) {
	return nil, s.updatePolicy(ctx, c, in.PolicyArn, func(p *identity.ManagedPolicy) (err error) {
		p.Tags, err = merge(p.Tags, in.Tags, exactCase)
		return err
	})
}

func (s policies) untagPolicy(ctx context.Context, c *operation.Call, in *iam.UntagPolicyInput) (*operation.Void, error) {
	return nil, s.updatePolicy(ctx, c, in.PolicyArn, func(p *identity.ManagedPolicy) error {
		p.Tags = without(p.Tags, in.TagKeys, exactCase)
		return nil
	})
}

func (s policies) listPolicyTags(ctx context.Context, c *operation.Call, in *iam.ListPolicyTagsInput) (*iam.ListPolicyTagsOutput, error) {
	p, err := requirePolicy(ctx, s, c, *in.PolicyArn)
	if err != nil {
		return nil, err
	}
	tags, err := tagPage(p.Tags, in.Marker, in.MaxItems)
	return &iam.ListPolicyTagsOutput{Tags: tags.items, IsTruncated: tags.truncated, Marker: tags.marker}, err
}
