package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// ListUserActivityInput asks for a page of the account's IAM users.
type ListUserActivityInput struct {
	MaxResults *int64 // 1000 if absent
	NextToken  *string
}

// ListUserActivityOutput has users in the order of their names, except those whose activity the caller may not see.
type ListUserActivityOutput struct {
	Users     []UserActivity
	NextToken *string // nil on the last page
}

// UserActivity has the facts about a user that IAM returns only one user at a time.
type UserActivity struct {
	UserName *string
	Groups   []string
	// Administrator is set if the user may give itself any policy or take over any user or role, at least under some conditions of the
	// call. Roles that already trust the user do not count.
	Administrator *bool
	// LastTime is the last use of one of the user's current access keys; nil if none was used.
	LastTime    *time.Time
	LastService *string
}

const activityPage = 1000

// likeReadingUsers makes the row need IAM's permissions for the same facts.
func likeReadingUsers(row operation.Row) operation.Row {
	return needing(setCurrent(row), "iam:GetAccountAuthorizationDetails", "iam:GetAccessKeyLastUsed")
}

// listUserActivity describes the users of the caller's account. A token is the name of the previous page's last user.
func (s *PeopleService) listUserActivity(ctx context.Context, c *operation.Call, in *ListUserActivityInput) (*ListUserActivityOutput, error) {
	users, err := s.Identity.Entities(ctx, c.Scope.Account, identity.User)
	if err != nil {
		return nil, err
	}
	users = slices.DeleteFunc(users, func(u *identity.Entity) bool { return u.Name <= aws.ToString(in.NextToken) || !maySeeUse(c, u) })
	slices.SortFunc(users, func(a, b *identity.Entity) int { return strings.Compare(a.Name, b.Name) })
	out := &ListUserActivityOutput{Users: []UserActivity{}}
	if size := int(cmp.Or(aws.ToInt64(in.MaxResults), activityPage)); len(users) > size {
		users = users[:size]
		out.NextToken = &users[size-1].Name
	}
	for _, user := range users {
		administrator, err := s.isAdministrator(ctx, c, user)
		if errors.Is(err, fault.ErrNotFound) {
			continue // deleted after it was listed
		}
		if err != nil {
			return nil, err
		}
		keys, err := s.Identity.AccessKeys(ctx, user.Account, user.ID)
		if err != nil {
			return nil, err
		}
		one := UserActivity{UserName: &user.Name, Groups: append([]string{}, user.Groups...), Administrator: &administrator}
		for _, k := range keys {
			if use := s.Identity.LastUse(k); use.Time.After(aws.ToTime(one.LastTime)) {
				one.LastTime, one.LastService = &use.Time, &use.Service
			}
		}
		out.Users = append(out.Users, one)
	}
	return out, nil
}

// maySeeUse reports whether IAM would tell the caller when a user's access keys were used. A policy can deny that for single users.
func maySeeUse(c *operation.Call, user *identity.Entity) bool {
	return policy.Evaluate(&policy.Request{
		Principal: c.Principal, Action: "iam:GetAccessKeyLastUsed", Resource: user.ARN(), Context: c.Globals(c.Principal, user.Account, nil),
	}).Allowed
}

// isAdministrator evaluates the user's policies, because their names prove nothing: a boundary can limit AdministratorAccess, and
// IAMFullAccess leads to every other permission.
func (s *PeopleService) isAdministrator(ctx context.Context, c *operation.Call, user *identity.Entity) (bool, error) {
	if len(user.Attached)+len(user.Inline)+len(user.Groups) == 0 {
		return false, nil
	}
	p, err := s.Identity.PrincipalNamed(ctx, user.ARN())
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(waysToPower(user), func(way operation.Resource) bool {
		return policy.Evaluate(&policy.Request{
			Principal: p, Action: way.Action, Resource: way.ARN, Context: c.Globals(p, user.Account, nil),
			Unknown: func(key string) bool {
				return !strings.HasPrefix(key, "aws:principal") && !strings.HasPrefix(key, "aws:user")
			},
		}).Allowed
	}), nil
}

// waysToPower returns the calls of which each leads a user to all permissions. Only a policy for all resources of a kind matches the name "*".
func waysToPower(user *identity.Entity) []operation.Resource {
	every := func(kind string) string { return arn.IAM(user.Account, kind+"/*") }
	ways := []operation.Resource{
		{Action: "iam:AttachUserPolicy", ARN: user.ARN()},
		{Action: "iam:PutUserPolicy", ARN: user.ARN()},
		{Action: "iam:CreateAccessKey", ARN: every("user")},
		{Action: "iam:UpdateAssumeRolePolicy", ARN: every("role")},
	}
	if len(user.Groups) > 0 {
		ways = append(ways, operation.Resource{Action: "iam:AttachGroupPolicy", ARN: every("group")}, operation.Resource{Action: "iam:PutGroupPolicy", ARN: every("group")})
	}
	return ways
}
