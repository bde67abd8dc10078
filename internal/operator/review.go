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
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/review"
)

// ListAdministratorsInput is empty.
type ListAdministratorsInput struct{}

// ListAdministratorsOutput has at most one entry for each user and role of the account. Those without one may still have a way that is not
// searched for.
type ListAdministratorsOutput struct {
	Principals []Administrator
	Incomplete *bool // the search ended at its time limit
}

// Administrator is a user or role that may give itself any policy, or its first step towards that.
type Administrator struct {
	PrincipalArn *string
	Way          *string // see review.Way
	TargetArn    *string // nil for the way OwnPolicies
	PolicyName   *string // the name of the inline policy or the ARN of the managed policy that allows the step; nil if a trust policy suffices
	GroupName    *string // the user's group that has this policy
	Conditional  *bool   // the step is allowed only under conditions that depend on the call
}

// maxSearch limits the search for administrators, whose worst case tries each principal on each other one. It also ends a page of
// trusted entities.
const maxSearch = 10 * time.Second

func (s *PeopleService) listAdministrators(ctx context.Context, c *operation.Call, _ *ListAdministratorsInput) (*ListAdministratorsOutput, error) {
	slot, err := s.reviews.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	r, err := review.New(ctx, s.Identity, c)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, maxSearch)
	defer cancel()
	steps, err := r.Administrators(limited)
	incomplete := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
	if err != nil && !incomplete {
		return nil, err
	}
	out := &ListAdministratorsOutput{Principals: []Administrator{}, Incomplete: &incomplete}
	for _, step := range steps {
		out.Principals = append(out.Principals, Administrator{
			PrincipalArn: &step.Principal, Way: new(string(step.Way)), TargetArn: operation.Optional(step.Target),
			PolicyName: operation.Optional(step.Policy), GroupName: operation.Optional(step.Group), Conditional: &step.Conditional,
		})
	}
	return out, nil
}

// ListTrustedEntitiesInput asks for a page of the account's roles.
type ListTrustedEntitiesInput struct {
	MaxResults *int64 // the most roles that are examined for a page; 1000 if absent
	NextToken  *string
}

// ListTrustedEntitiesOutput has entities in the order of their roles' names.
type ListTrustedEntitiesOutput struct {
	Entities  []TrustedEntity
	NextToken *string // nil on the last page
}

// TrustedEntity is the decision of a role's trust policy about an entity that it names. The entity's own policies are not examined.
type TrustedEntity struct {
	RoleName    *string
	Principal   *string // an ARN, the name of a service, or "*"
	ActionName  *string // sts:AssumeRole or sts:AssumeRoleWithWebIdentity
	Denied      *bool
	Conditional *bool   // the decision depends on the call, on tags, or on which principal of an account makes it
	Statements  []int64 // the Allow statements that apply, counted from 1
}

const rolesPage = 1000

// likeListRoles makes the row need the permission for iam:ListRoles, which returns the same trust policies.
func likeListRoles(row operation.Row) operation.Row {
	return setCurrent(row).WithResources(func(_ context.Context, c *operation.Call, _ any) ([]operation.Resource, error) {
		return []operation.Resource{{ARN: arn.IAM(c.Scope.Account, "role/"), Action: "iam:ListRoles"}}, nil
	})
}

// listTrustedEntities evaluates trust policies. A token is the name of the previous page's last role.
func (s *PeopleService) listTrustedEntities(ctx context.Context, c *operation.Call, in *ListTrustedEntitiesInput) (*ListTrustedEntitiesOutput, error) {
	slot, err := s.reviews.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	r, err := review.New(ctx, s.Identity, c)
	if err != nil {
		return nil, err
	}
	roles := slices.DeleteFunc(r.Roles(), func(role *identity.Entity) bool { return role.Name <= aws.ToString(in.NextToken) })
	slices.SortFunc(roles, func(a, b *identity.Entity) int { return strings.Compare(a.Name, b.Name) })
	out := &ListTrustedEntitiesOutput{Entities: []TrustedEntity{}}
	limited, cancel := context.WithTimeout(ctx, maxSearch)
	defer cancel()
	for n, role := range roles {
		pageEnds := n == int(cmp.Or(aws.ToInt64(in.MaxResults), rolesPage)) || limited.Err() != nil
		if n > 0 && pageEnds {
			out.NextToken = &roles[n-1].Name
			break
		}
		all, err := r.Trusted(ctx, role)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, t := range all {
			out.Entities = append(out.Entities, TrustedEntity{
				RoleName: &role.Name, Principal: &t.Principal, ActionName: &t.Action, Denied: &t.Denied, Conditional: &t.Conditional,
				Statements: statementNumbers(t.Statements),
			})
		}
	}
	return out, nil
}
