package iam

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

func (s profiles) rows() []operation.Row {
	const name = "InstanceProfileName"
	return []operation.Row{
		s.onProfile(operation.Write("CreateInstanceProfile", s.create, name, "Path", "Tags")),
		s.onProfile(operation.Read("GetInstanceProfile", s.get, name)),
		within("instance-profile", operation.Read("ListInstanceProfiles", s.list, "PathPrefix", "Marker", "MaxItems")),
		s.onEntity(identity.Role, operation.Read("ListInstanceProfilesForRole", s.listForRole, "RoleName", "Marker", "MaxItems")),
		s.passingRole(s.onProfile(operation.Write("AddRoleToInstanceProfile", s.addRole, name, "RoleName"))),
		s.onProfile(operation.Write("RemoveRoleFromInstanceProfile", s.removeRole, name, "RoleName")),
		s.onProfile(operation.Write("DeleteInstanceProfile", s.delete, name)),
		s.onProfile(operation.Write("TagInstanceProfile", s.tag, name, "Tags")),
		s.onProfile(operation.Write("UntagInstanceProfile", s.untag, name, "TagKeys")),
		s.onProfile(operation.Read("ListInstanceProfileTags", s.listTags, name, "Marker", "MaxItems")),
	}
}

const maxProfiles = 1000 // of an account

// onProfile makes the row need permission for the instance profile that the input names.
func (s profiles) onProfile(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		keys, name := requestKeys(in), member(in, "InstanceProfileName")
		p, err := s.InstanceProfile(ctx, c.Scope.Account, name)
		if isMissing(err) {
			p, err = &identity.InstanceProfile{Account: c.Scope.Account, Name: name, Path: cmp.Or(member(in, "Path"), "/")}, nil
		}
		if err != nil {
			return nil, err
		}
		AddResourceTags(keys, p.Tags)
		return []operation.Resource{{ARN: p.ARN(), Keys: keys}}, nil
	})
}

// passingRole makes the row need iam:PassRole for the role that the input names, too (IAM API Reference, AddRoleToInstanceProfile).
func (s profiles) passingRole(row operation.Row) operation.Row {
	own, ofRole := row.Resources, s.onEntity(identity.Role, row).Resources
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		role, err := ofRole(ctx, c, in)
		if err != nil {
			return nil, err
		}
		role[0].Action, role[0].Shown = "iam:PassRole", ""
		role[0].Keys["iam:passedtoservice"] = []string{"ec2.amazonaws.com"}
		all, err := own(ctx, c, in)
		return append(all, role...), err
	})
}

// requireProfile returns a profile of the caller's account, or IAM's error if it does not exist.
func requireProfile(ctx context.Context, r identity.Reader, c *operation.Call, name *string) (*identity.InstanceProfile, error) {
	p, err := r.InstanceProfile(ctx, c.Scope.Account, *name)
	if isMissing(err) {
		return nil, noSuchEntity("Instance Profile %s cannot be found.", *name)
	}
	return p, err
}

// roleOf returns the role in a profile, or nil.
func roleOf(ctx context.Context, r identity.Reader, p *identity.InstanceProfile) (*identity.Entity, error) {
	role, err := r.EntityByID(ctx, p.RoleID)
	if isMissing(err) {
		return nil, nil
	}
	return role, err
}

// withRole returns the profiles that contain a role.
func withRole(all []*identity.InstanceProfile, role *identity.Entity) []*identity.InstanceProfile {
	return slices.DeleteFunc(slices.Clone(all), func(p *identity.InstanceProfile) bool { return p.RoleID != role.ID })
}

var errRoleInProfile = deleteConflict("Cannot delete entity, must remove roles from instance profile first.")

// checkInNoProfile returns an error if a profile contains the role. Then it cannot be deleted.
func checkInNoProfile(ctx context.Context, r identity.Reader, role *identity.Entity) error {
	all, err := r.InstanceProfiles(ctx, role.Account)
	if len(withRole(all, role)) > 0 {
		return errRoleInProfile
	}
	return err
}

func (s profiles) create(ctx context.Context, c *operation.Call, in *iam.CreateInstanceProfileInput) (*iam.CreateInstanceProfileOutput, error) {
	path, err := checkPath(in.Path)
	if err != nil {
		return nil, err
	}
	tags, err := ParseTags(in.Tags, exactCase)
	if err != nil {
		return nil, err
	}
	p := &identity.InstanceProfile{
		Account: c.Scope.Account, Name: *in.InstanceProfileName, ID: identity.NewID(identity.ProfilePrefix), Path: path, Created: s.Now(), Tags: tags,
	}
	c.AddResource("AWS::IAM::InstanceProfile", p.ARN())
	err = s.Change(ctx, c.Event, func(tx identity.Tx) error {
		all, err := tx.InstanceProfiles(ctx, p.Account)
		if err != nil {
			return err
		}
		if len(all) >= maxProfiles {
			return overQuota("InstanceProfilesPerAccount", maxProfiles)
		}
		c.Event.Response.Add("instanceProfile", audit.Members{
			{Name: "path", Value: p.Path}, {Name: "instanceProfileName", Value: p.Name}, {Name: "instanceProfileId", Value: p.ID},
			{Name: "arn", Value: p.ARN()}, {Name: "createDate", Value: p.Created},
		})
		return tx.InsertInstanceProfile(p)
	})
	if errors.Is(err, fault.ErrExists) {
		return nil, alreadyExists("Instance Profile %s already exists.", p.Name)
	}
	made := renderProfile(p)
	made.Tags = optionalTags(p.Tags)
	return &iam.CreateInstanceProfileOutput{InstanceProfile: &made}, err
}

// renderProfile returns a profile without its role and tags.
func renderProfile(p *identity.InstanceProfile) types.InstanceProfile {
	return types.InstanceProfile{
		Arn: aws.String(p.ARN()), CreateDate: wholeSeconds(p.Created), InstanceProfileId: &p.ID, InstanceProfileName: &p.Name, Path: &p.Path,
		Roles: []types.Role{},
	}
}

// renderProfiles returns profiles with their roles. Lists have no tags (IAM API Reference, ListInstanceProfiles).
func (s service) renderProfiles(ctx context.Context, all ...*identity.InstanceProfile) ([]types.InstanceProfile, error) {
	out := operation.Each(all, renderProfile)
	for i, p := range all {
		role, err := roleOf(ctx, s, p)
		if err != nil {
			return nil, err
		}
		if role == nil {
			continue
		}
		r, err := s.renderStored(ctx, role)
		if err != nil {
			return nil, err
		}
		r.Description, r.MaxSessionDuration, r.PermissionsBoundary, r.Tags = nil, nil, nil, nil
		out[i].Roles = []types.Role{*r}
	}
	return out, nil
}

func (s profiles) get(ctx context.Context, c *operation.Call, in *iam.GetInstanceProfileInput) (*iam.GetInstanceProfileOutput, error) {
	p, err := requireProfile(ctx, s, c, in.InstanceProfileName)
	if err != nil {
		return nil, err
	}
	one, err := s.renderProfiles(ctx, p)
	if err != nil {
		return nil, err
	}
	one[0].Tags = operation.Each(p.Tags, renderTag)
	return &iam.GetInstanceProfileOutput{InstanceProfile: &one[0]}, nil
}

// page returns one page of the account's profiles that match.
func (s profiles) page(ctx context.Context, c *operation.Call, marker *string, most *int32, match func(*identity.InstanceProfile) bool) (none page[types.InstanceProfile], _ error) {
	all, err := s.InstanceProfiles(ctx, c.Scope.Account)
	if err != nil {
		return none, err
	}
	all = slices.DeleteFunc(all, func(p *identity.InstanceProfile) bool { return !match(p) })
	part, err := paged(all, marker, most, func(p *identity.InstanceProfile) string { return strings.ToLower(p.Name) })
	if err != nil {
		return none, err
	}
	items, err := s.renderProfiles(ctx, part.items...)
	return page[types.InstanceProfile]{items, part.truncated, part.marker}, err
}

func (s profiles) list(ctx context.Context, c *operation.Call, in *iam.ListInstanceProfilesInput) (*iam.ListInstanceProfilesOutput, error) {
	p, err := s.page(ctx, c, in.Marker, in.MaxItems, func(p *identity.InstanceProfile) bool {
		return strings.HasPrefix(p.Path, aws.ToString(in.PathPrefix))
	})
	return &iam.ListInstanceProfilesOutput{InstanceProfiles: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s profiles) listForRole(ctx context.Context, c *operation.Call, in *iam.ListInstanceProfilesForRoleInput) (*iam.ListInstanceProfilesForRoleOutput, error) {
	role, err := entity(ctx, s, c.Scope.Account, identity.Role, *in.RoleName)
	if err != nil {
		return nil, err
	}
	p, err := s.page(ctx, c, in.Marker, in.MaxItems, func(p *identity.InstanceProfile) bool { return p.RoleID == role.ID })
	return &iam.ListInstanceProfilesForRoleOutput{InstanceProfiles: p.items, IsTruncated: p.truncated, Marker: p.marker}, err
}

// updateProfile changes a profile in a transaction that also stores the call's event.
func (s profiles) updateProfile(ctx context.Context, c *operation.Call, name *string, fn func(identity.Tx, *identity.InstanceProfile) error) error {
	return s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := requireProfile(ctx, tx, c, name)
		if err != nil {
			return err
		}
		if err := fn(tx, p); err != nil {
			return err
		}
		return tx.UpdateInstanceProfile(p)
	})
}

func (s profiles) addRole(ctx context.Context, c *operation.Call, in *iam.AddRoleToInstanceProfileInput) (*operation.Void, error) {
	return nil, s.updateProfile(ctx, c, in.InstanceProfileName, func(tx identity.Tx, p *identity.InstanceProfile) error {
		role, err := entity(ctx, tx, p.Account, identity.Role, *in.RoleName)
		if err != nil {
			return err
		}
		if err := checkModifiable(role); err != nil {
			return err
		}
		if present, err := roleOf(ctx, tx, p); err != nil || present != nil {
			return cmp.Or[error](err, overQuota("InstanceSessionsPerInstanceProfile", 1))
		}
		p.RoleID = role.ID
		return nil
	})
}

func (s profiles) removeRole(ctx context.Context, c *operation.Call, in *iam.RemoveRoleFromInstanceProfileInput) (*operation.Void, error) {
	return nil, s.updateProfile(ctx, c, in.InstanceProfileName, func(tx identity.Tx, p *identity.InstanceProfile) error {
		role, err := entity(ctx, tx, p.Account, identity.Role, *in.RoleName)
		if err != nil {
			return err
		}
		if p.RoleID != role.ID {
			return noSuchEntity("Role %s in Instance Profile %s cannot be found.", role.Name, p.Name)
		}
		p.RoleID = ""
		return nil
	})
}

func (s profiles) delete(ctx context.Context, c *operation.Call, in *iam.DeleteInstanceProfileInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := requireProfile(ctx, tx, c, in.InstanceProfileName)
		if err != nil {
			return err
		}
		if role, err := roleOf(ctx, tx, p); err != nil || role != nil {
			return cmp.Or[error](err, errRoleInProfile)
		}
		return tx.DeleteInstanceProfile(p)
	})
}

func (s profiles) tag(ctx context.Context, c *operation.Call, in *iam.TagInstanceProfileInput) (*operation.Void, error) {
	return nil, s.updateProfile(ctx, c, in.InstanceProfileName, func(_ identity.Tx, p *identity.InstanceProfile) (err error) {
		p.Tags, err = merge(p.Tags, in.Tags, exactCase)
		return err
	})
}

func (s profiles) untag(ctx context.Context, c *operation.Call, in *iam.UntagInstanceProfileInput) (*operation.Void, error) {
	return nil, s.updateProfile(ctx, c, in.InstanceProfileName, func(_ identity.Tx, p *identity.InstanceProfile) error {
		p.Tags = without(p.Tags, in.TagKeys, exactCase)
		return nil
	})
}

func (s profiles) listTags(ctx context.Context, c *operation.Call, in *iam.ListInstanceProfileTagsInput) (*iam.ListInstanceProfileTagsOutput, error) {
	p, err := requireProfile(ctx, s, c, in.InstanceProfileName)
	if err != nil {
		return nil, err
	}
	tags, err := tagPage(p.Tags, in.Marker, in.MaxItems)
	return &iam.ListInstanceProfileTagsOutput{Tags: tags.items, IsTruncated: tags.truncated, Marker: tags.marker}, err
}
