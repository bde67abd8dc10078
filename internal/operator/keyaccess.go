package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/operator/accessreview"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

// ListKeyAccessInput asks for a page of the principals that may use a key.
type ListKeyAccessInput struct {
	KeyId         *string
	PrincipalArns []string // limits the list to these principals
	MaxResults    *int64   // the number of principals that are examined for a page; 100 if absent
	NextToken     *string
}

// ListKeyAccessOutput has principals in the order of their ARNs. A page can be empty although others follow.
type ListKeyAccessOutput struct {
	Principals []KeyAccess
	NextToken  *string // nil on the last page
}

// KeyAccess is what one statement or grant allows a principal to do with a key. A principal has an entry for each of them.
type KeyAccess struct {
	PrincipalArn *string // see accessreview.Key.Subjects. The policies of other accounts are not examined
	Actions      []string
	By           *string // the statement or grant, as in ExplainPermission
	PolicyName   *string // the name of the inline policy or the ARN of the managed policy; nil if the key's policy or a grant decides
	GrantId      *string // nil if a policy decides
	Conditional  *bool   // the result depends on the call, or on which session, user or role makes it
}

const accessPage = 100

// likeReading makes the row need the permission to read the policies of all users and roles.
func likeReading(row operation.Row) operation.Row {
	return needing(setCurrent(row), "iam:GetAccountAuthorizationDetails")
}

// listKeyAccess decides for the users and roles of the account, and for all others that the key's policy and grants name. A token names
// the last principal that was examined.
func (s *KeyService) listKeyAccess(ctx context.Context, c *operation.Call, in *ListKeyAccessInput) (*ListKeyAccessOutput, error) {
	a := s.Keys.Access
	k, err := a.Key(ctx, c, access.To("GetKeyPolicy", access.With(access.ConditionPolicyName, keys.PolicyName)...), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if _, err := a.Key(ctx, c, access.ToGrants("ListGrants"), *in.KeyId); err != nil {
		return nil, err
	}
	return s.keyAccessPage(ctx, k, in)
}

func (s *KeyService) newAccessReview() *accessreview.Review {
	return accessreview.New(s.Keys.Access, s.Identity)
}

// keyAccessPage checks no permissions.
func (s *KeyService) keyAccessPage(ctx context.Context, k *keys.Snapshot, in *ListKeyAccessInput) (*ListKeyAccessOutput, error) {
	review, err := s.newAccessReview().Key(ctx, k)
	if err != nil {
		return nil, err
	}
	names := review.Subjects
	if len(in.PrincipalArns) > 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(in.PrincipalArns, name) })
	}
	out := &ListKeyAccessOutput{Principals: []KeyAccess{}}
	start, found := slices.BinarySearch(names, aws.ToString(in.NextToken))
	if found {
		start++
	}
	names = names[start:]
	if size := int(cmp.Or(aws.ToInt64(in.MaxResults), accessPage)); len(names) > size {
		names = names[:size]
		out.NextToken = &names[size-1]
	}
	for _, name := range names {
		all, err := review.Permissions(ctx, name)
		if err != nil {
			return nil, err
		}
		for _, one := range all {
			found := KeyAccess{
				PrincipalArn: aws.String(name), Actions: one.Actions, By: aws.String(one.By.String()), GrantId: operation.Optional(one.By.Grant), Conditional: &one.Conditional,
			}
			if one.By.Kind == policy.Identity {
				found.PolicyName = aws.String(one.By.Policy)
			}
			out.Principals = append(out.Principals, found)
		}
	}
	return out, nil
}

// isManageable reports whether any principal could enable a key, which need not be stored.
func (s *KeyService) isManageable(ctx context.Context, k *keys.Key) (bool, error) {
	snapshot, invalid := s.Keys.Life.Records.Prepare(new(*k), nil)
	if invalid != nil {
		return false, nil // an invalid policy denies everything
	}

	// The root user usually can, which saves reading all users and roles.
	if could, err := s.anyCouldEnable(ctx, snapshot, arn.Root(k.Scope.Account)); could || err != nil {
		return could, err
	}

	names, err := s.possibleAdmins(ctx, snapshot)
	if err != nil {
		return false, err
	}
	return s.anyCouldEnable(ctx, snapshot, names...)
}

func (s *KeyService) anyCouldEnable(ctx context.Context, k *keys.Snapshot, principals ...string) (bool, error) {
	for _, name := range principals {
		p, err := s.candidate(ctx, name)
		if errors.Is(err, fault.ErrNotFound) {
			continue
		}
		if err != nil {
			return false, err
		}

		if could, err := s.Keys.Access.CouldEnable(ctx, p, k); could || err != nil {
			return could, err
		}
	}
	return false, nil
}

func (s *KeyService) candidate(ctx context.Context, name string) (*policy.Principal, error) {
	a, err := arn.Parse(name)
	session, federated := strings.CutPrefix(a.Resource, "federated-user/")
	if err != nil || !federated {
		return s.Identity.PrincipalNamed(ctx, name)
	}

	// Its policies depend on its session, so only statements that name it are found.
	p := &policy.Principal{Caller: policy.Caller{
		Type: policy.TypeFederatedUser, ARN: name, Account: a.Account, PrincipalID: a.Account + ":" + session,
	}}
	p.Organization, err = s.Identity.Organization(ctx) // all accounts are in one
	return p, err
}
