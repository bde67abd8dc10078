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

func (s entities) groupRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.Group, operation.Write("CreateGroup", s.createGroup, "GroupName", "Path")),
		s.onEntity(identity.Group, operation.Read("GetGroup", s.getGroup, "GroupName", "Marker", "MaxItems")),
		within("group", operation.Read("ListGroups", s.listGroups, "PathPrefix", "Marker", "MaxItems")),
		s.onRenamed(identity.Group, operation.Write("UpdateGroup", s.updateGroup, "GroupName", "NewGroupName", "NewPath")),
		s.onEntity(identity.Group, operation.Write("DeleteGroup", s.deleteGroup, "GroupName")),
		s.onEntity(identity.Group, operation.Write("AddUserToGroup", s.addUserToGroup, "GroupName", "UserName")),
		s.onEntity(identity.Group, operation.Write("RemoveUserFromGroup", s.removeUserFromGroup, "GroupName", "UserName")),
		s.onEntity(identity.User, operation.Read("ListGroupsForUser", s.listGroupsForUser, "UserName", "Marker", "MaxItems")),
	}
}

const maxGroupsPerUser = 10

func (s entities) createGroup(ctx context.Context, c *operation.Call, in *iam.CreateGroupInput) (*iam.CreateGroupOutput, error) {
	path, err := checkPath(in.Path)
	if err != nil {
		return nil, err
	}
	group := &identity.Entity{
		Account: c.Scope.Account, Kind: identity.Group, Name: *in.GroupName, ID: identity.NewID(identity.GroupPrefix), Path: path, Created: s.Now(),
	}
	addResource(c, group)
	c.Event.Response.Add("group", eventMembers(group))
	err = s.Change(ctx, c.Event, func(tx identity.Tx) error { return insertEntity(ctx, tx, group) })
	return &iam.CreateGroupOutput{Group: new(renderGroup(group))}, err
}

func (s entities) getGroup(ctx context.Context, c *operation.Call, in *iam.GetGroupInput) (*iam.GetGroupOutput, error) {
	group, err := entity(ctx, s, c.Scope.Account, identity.Group, *in.GroupName)
	if err != nil {
		return nil, err
	}
	users, err := s.Listed(ctx, group.Account, identity.Members, group.Name)
	if err != nil {
		return nil, err
	}
	p, err := paged(users, in.Marker, in.MaxItems, entityOrder)
	if err != nil {
		return nil, err
	}
	return &iam.GetGroupOutput{
		Group: new(renderGroup(group)), Users: operation.Each(p.items, renderUser),
		IsTruncated: p.truncated, Marker: p.marker,
	}, nil
}

func (s entities) listGroups(ctx context.Context, c *operation.Call, in *iam.ListGroupsInput) (*iam.ListGroupsOutput, error) {
	p, err := s.list(ctx, c, identity.Group, in.PathPrefix, in.Marker, in.MaxItems)
	return &iam.ListGroupsOutput{Groups: operation.Each(p.items, renderGroup), IsTruncated: p.truncated, Marker: p.marker}, err
}

func (s entities) updateGroup(ctx context.Context, c *operation.Call, in *iam.UpdateGroupInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		group, err := entity(ctx, tx, c.Scope.Account, identity.Group, *in.GroupName)
		if err != nil {
			return err
		}
		was := group.Name
		if err := rename(group, in.NewGroupName, in.NewPath); err != nil {
			return err
		}
		if group.Name != was {
			if err := renameMembership(ctx, tx, group, was); err != nil {
				return err
			}
		}
		return asAlreadyExists(tx.UpdateEntity(group), group)
	})
}

// renameMembership replaces a group's old name in the records of its users, which refer to it by name.
func renameMembership(ctx context.Context, tx identity.Tx, group *identity.Entity, was string) error {
	users, err := tx.Listed(ctx, group.Account, identity.Members, was)
	if err != nil {
		return err
	}
	for _, u := range users {
		i := slices.IndexFunc(u.Groups, func(name string) bool { return strings.EqualFold(name, was) })
		u.Groups[i] = group.Name
		if err := tx.UpdateEntity(u); err != nil {
			return err
		}
	}
	return nil
}

func (s entities) deleteGroup(ctx context.Context, c *operation.Call, in *iam.DeleteGroupInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		group, err := entity(ctx, tx, c.Scope.Account, identity.Group, *in.GroupName)
		if err != nil {
			return err
		}
		users, err := tx.Count(ctx, group.Account, identity.Members, group.Name)
		if err != nil {
			return err
		}
		if users > 0 {
			return deleteConflict("Cannot delete entity, must remove users from group first.")
		}
		if err := checkUnused(group); err != nil {
			return err
		}
		return tx.DeleteEntity(group)
	})
}

// addUserToGroup does nothing if the user is in the group already.
func (s entities) addUserToGroup(ctx context.Context, c *operation.Call, in *iam.AddUserToGroupInput) (*operation.Void, error) {
	return nil, s.update(ctx, c, identity.User, in.UserName, func(tx identity.Tx, user *identity.Entity) error {
		group, err := entity(ctx, tx, c.Scope.Account, identity.Group, *in.GroupName)
		if err != nil {
			return err
		}
		switch {
		case isMember(user, group.Name):
			return nil
		case len(user.Groups) >= maxGroupsPerUser:
			return limitExceeded("The maximum number of groups per user is exceeded for user: %s.", user.Name)
		}
		user.Groups = append(user.Groups, group.Name)
		return nil
	})
}

func (s entities) removeUserFromGroup(ctx context.Context, c *operation.Call, in *iam.RemoveUserFromGroupInput) (*operation.Void, error) {
	return nil, s.update(ctx, c, identity.User, in.UserName, func(tx identity.Tx, user *identity.Entity) error {
		group, err := entity(ctx, tx, c.Scope.Account, identity.Group, *in.GroupName)
		if err != nil {
			return err
		}
		user.Groups = slices.DeleteFunc(user.Groups, func(name string) bool { return strings.EqualFold(name, group.Name) })
		return nil
	})
}

func (s entities) listGroupsForUser(ctx context.Context, c *operation.Call, in *iam.ListGroupsForUserInput) (*iam.ListGroupsForUserOutput, error) {
	user, err := entity(ctx, s, c.Scope.Account, identity.User, *in.UserName)
	if err != nil {
		return nil, err
	}
	var groups []*identity.Entity
	for _, name := range user.Groups {
		group, err := s.Entity(ctx, user.Account, identity.Group, name)
		switch {
		case err == nil:
			groups = append(groups, group)
		case !isMissing(err): // the user may have left a group that was deleted since
			return nil, err
		}
	}
	slices.SortFunc(groups, func(a, b *identity.Entity) int { return strings.Compare(entityOrder(a), entityOrder(b)) })
	p, err := paged(groups, in.Marker, in.MaxItems, entityOrder)
	return &iam.ListGroupsForUserOutput{Groups: operation.Each(p.items, renderGroup), IsTruncated: p.truncated, Marker: p.marker}, err
}

func renderGroup(e *identity.Entity) types.Group {
	return types.Group{
		Arn: aws.String(e.ARN()), CreateDate: wholeSeconds(e.Created), GroupId: aws.String(e.ID), GroupName: aws.String(e.Name), Path: aws.String(e.Path),
	}
}
