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
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

func (s entities) userRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.User, operation.Write("CreateUser", s.createUser, "UserName", "Path", "PermissionsBoundary", "Tags")),
		s.onEntity(identity.User, operation.Read("GetUser", s.getUser, "UserName")),
		within("user", operation.Read("ListUsers", s.listUsers, "PathPrefix", "Marker", "MaxItems")),
		s.onRenamed(identity.User, operation.Write("UpdateUser", s.updateUser, "UserName", "NewUserName", "NewPath")),
		s.onEntity(identity.User, operation.Write("DeleteUser", s.deleteUser, "UserName")),
	}
}

func (s entities) createUser(ctx context.Context, c *operation.Call, in *iam.CreateUserInput) (*iam.CreateUserOutput, error) {
	path, err := checkPath(in.Path)
	if err != nil {
		return nil, err
	}
	tags, err := ParseTags(in.Tags, AnyCase)
	if err != nil {
		return nil, err
	}
	user := &identity.Entity{
		Account: c.Scope.Account, Kind: identity.User, Name: *in.UserName, ID: identity.NewID(identity.UserPrefix), Path: path, Created: s.Now(),
		Boundary: aws.ToString(in.PermissionsBoundary), Tags: tags,
	}
	addResource(c, user)
	c.Event.Response.Add("user", eventMembers(user))
	err = s.Change(ctx, c.Event, func(tx identity.Tx) error { return insertEntity(ctx, tx, user) })
	return &iam.CreateUserOutput{User: new(renderUser(user))}, err
}

// namedOrCaller returns the user that a request names, or else the caller. It returns nil for a root user.
func namedOrCaller(ctx context.Context, r identity.Reader, c *operation.Call, name *string) (*identity.Entity, error) {
	switch {
	case name != nil:
		return entity(ctx, r, c.Scope.Account, identity.User, *name)
	case c.Caller.Type == policy.TypeUser:
		return entity(ctx, r, c.Scope.Account, identity.User, c.Caller.UserName)
	case c.Caller.Type == policy.TypeRoot:
		return nil, nil
	default:
		return nil, ValidationError("Must specify userName when calling with non-User credentials")
	}
}

func (s entities) getUser(ctx context.Context, c *operation.Call, in *iam.GetUserInput) (*iam.GetUserOutput, error) {
	user, err := namedOrCaller(ctx, s, c, in.UserName)
	if err != nil {
		return nil, err
	}
	if user != nil {
		return &iam.GetUserOutput{User: new(renderUser(user))}, nil
	}
	account, err := s.Account(ctx, c.Scope.Account)
	if err != nil {
		return nil, err
	}
	return &iam.GetUserOutput{User: &types.User{
		Arn: aws.String(c.Caller.ARN), UserId: aws.String(account.ID), CreateDate: wholeSeconds(account.Created),
	}}, nil
}

func (s entities) listUsers(ctx context.Context, c *operation.Call, in *iam.ListUsersInput) (*iam.ListUsersOutput, error) {
	p, err := s.list(ctx, c, identity.User, in.PathPrefix, in.Marker, in.MaxItems)
	if err != nil {
		return nil, err
	}
	users := operation.Each(p.items, func(e *identity.Entity) types.User {
		u := renderUser(e)
		u.Tags, u.PermissionsBoundary = nil, nil // omitted in lists (IAM API Reference, ListUsers)
		return u
	})
	return &iam.ListUsersOutput{Users: users, IsTruncated: p.truncated, Marker: p.marker}, nil
}

func (s entities) updateUser(ctx context.Context, c *operation.Call, in *iam.UpdateUserInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		user, err := entity(ctx, tx, c.Scope.Account, identity.User, *in.UserName)
		if err != nil {
			return err
		}
		if err := rename(user, in.NewUserName, in.NewPath); err != nil {
			return err
		}
		return asAlreadyExists(tx.UpdateEntity(user), user)
	})
}

func rename(e *identity.Entity, name, path *string) (err error) {
	e.Name = cmp.Or(aws.ToString(name), e.Name)
	if path != nil {
		e.Path, err = checkPath(path)
	}
	return err
}

func (s entities) deleteUser(ctx context.Context, c *operation.Call, in *iam.DeleteUserInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		user, err := entity(ctx, tx, c.Scope.Account, identity.User, *in.UserName)
		if err != nil {
			return err
		}
		keys, err := tx.AccessKeys(ctx, user.Account, user.ID)
		if err != nil {
			return err
		}
		switch {
		case len(keys) > 0:
			return deleteConflict("Cannot delete entity, must delete access keys first.")
		case len(user.Groups) > 0:
			return deleteConflict("Cannot delete entity, must remove users from group first.")
		}
		if err := checkUnused(user); err != nil {
			return err
		}
		return tx.DeleteEntity(user)
	})
}

// isMember reports whether a user is in a group.
func isMember(e *identity.Entity, group string) bool {
	return slices.ContainsFunc(e.Groups, func(name string) bool { return strings.EqualFold(name, group) })
}

func renderUser(e *identity.Entity) types.User {
	return types.User{
		Arn: aws.String(e.ARN()), CreateDate: wholeSeconds(e.Created), Path: aws.String(e.Path), UserId: aws.String(e.ID), UserName: aws.String(e.Name),
		PermissionsBoundary: renderBoundary(e), Tags: optionalTags(e.Tags),
	}
}
