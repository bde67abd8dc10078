package iam

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
)

func (s credentials) accessKeyRows() []operation.Row {
	return []operation.Row{
		s.onEntity(identity.User, operation.Write("CreateAccessKey", s.createAccessKey, "UserName")),
		s.onEntity(identity.User, operation.Read("ListAccessKeys", s.listAccessKeys, "UserName", "Marker", "MaxItems")),
		s.onEntity(identity.User, operation.Write("UpdateAccessKey", s.updateAccessKey, "UserName", "AccessKeyId", "Status")),
		s.onEntity(identity.User, operation.Write("DeleteAccessKey", s.deleteAccessKey, "UserName", "AccessKeyId")),
		operation.Read("GetAccessKeyLastUsed", s.getAccessKeyLastUsed, "AccessKeyId").WithResources(s.onKeyOwner),
	}
}

const maxKeysPerUser = 2

// onKeyOwner returns the resource for the permission check: the user who owns the access key in the input (IAM User
// Guide, "Permissions required to access IAM resources"). Access is denied for keys of other accounts, as for missing
// ones.
func (s credentials) onKeyOwner(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
	id := member(in, "AccessKeyId")
	k, err := s.AccessKey(ctx, id)
	switch {
	case isMissing(err) || err == nil && k.Account != c.Scope.Account:
		return nil, AccessDenied("User: %s is not authorized to perform iam:GetAccessKeyLastUsed on resource: access key %s", c.Caller.ARN, id)
	case err != nil:
		return nil, err
	case k.PrincipalID == k.Account:
		return []operation.Resource{{ARN: arn.Root(k.Account)}}, nil
	}
	user, err := s.EntityByID(ctx, k.PrincipalID)
	if err != nil {
		return nil, err
	}
	keys := operation.Keys{}
	entityKeys(keys, user)
	return []operation.Resource{{ARN: user.ARN(), Keys: keys}}, nil
}

// keyOwner returns the principal whose access keys a request is about: the named user or the caller.
func keyOwner(ctx context.Context, r identity.Reader, c *operation.Call, name *string) (id, userName string, err error) {
	user, err := namedOrCaller(ctx, r, c, name)
	switch {
	case err != nil:
		return "", "", err
	case user == nil:
		return c.Scope.Account, "", nil
	default:
		return user.ID, user.Name, nil
	}
}

// createAccessKey is the only operation that returns the secret.
func (s credentials) createAccessKey(ctx context.Context, c *operation.Call, in *iam.CreateAccessKeyInput) (*iam.CreateAccessKeyOutput, error) {
	return s.storeAccessKey(ctx, c, in.UserName, identity.NewID(identity.KeyPrefix), identity.NewSecret(), false)
}

// NewAccessKeyOf returns what callers of CreateGivenAccessKey need permission for: IAM's CreateAccessKey for the user.
func NewAccessKeyOf(ctx context.Context, i *identity.Service, c *operation.Call, user *string) ([]operation.Resource, error) {
	all, err := service{i}.onEntity(identity.User, operation.Row{}).Resources(ctx, c, &iam.CreateAccessKeyInput{UserName: user})
	for i := range all {
		all[i].Action = "iam:CreateAccessKey"
	}
	return all, err
}

// CreateGivenAccessKey is CreateAccessKey for a key whose ID and secret the caller chose. It records that people know a secret of the
// installation.
func CreateGivenAccessKey(ctx context.Context, i *identity.Service, c *operation.Call, user *string, id string, plain secret.Bytes) error {
	if strings.HasPrefix(id, identity.SessionPrefix) {
		return fault.New("ValidationError", "Access key IDs that begin with %s are temporary.", identity.SessionPrefix)
	}
	if !i.Accepts(id, plain) {
		return fault.New("ValidationError",
			"An access key whose ID or secret has fewer than 16 characters, or whose ID has a hyphen or a period, can be guessed. Only keyward with --dev accepts it.")
	}
	_, err := credentials{service{i}}.storeAccessKey(ctx, c, user, id, plain, true)
	return err
}

// storeAccessKey stores a new access key. known is set if people know the secret.
func (s credentials) storeAccessKey(
	ctx context.Context, c *operation.Call, user *string, id string, plain secret.Bytes, known bool,
) (*iam.CreateAccessKeyOutput, error) {
	var k identity.AccessKey
	var userName string
	err := s.Change(ctx, c.Event, func(tx identity.Tx) error {
		owner, name, err := keyOwner(ctx, tx, c, user)
		if err != nil {
			return err
		}
		keys, err := tx.AccessKeys(ctx, c.Scope.Account, owner)
		if err != nil {
			return err
		}
		if len(keys) >= maxKeysPerUser {
			return overQuota("AccessKeysPerUser", maxKeysPerUser)
		}
		userName = name
		k, err = s.InsertAccessKey(tx, c.Scope.Account, owner, id, plain)
		if errors.Is(err, fault.ErrExists) {
			return fault.New("EntityAlreadyExists", "Access key %s already exists.", id)
		}
		if err == nil && known {
			err = tx.NoteKnownSecret(k.Created)
		}
		c.Event.Response.Add("accessKey", audit.Members{
			{Name: "userName", Value: operation.Optional(name)}, {Name: "accessKeyId", Value: k.AccessKeyID},
			{Name: "status", Value: string(k.Status)}, {Name: "createDate", Value: k.Created},
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return &iam.CreateAccessKeyOutput{AccessKey: &types.AccessKey{
		AccessKeyId: aws.String(k.AccessKeyID), SecretAccessKey: aws.String(string(plain.Expose())), Status: types.StatusTypeActive,
		UserName: operation.Optional(userName), CreateDate: wholeSeconds(k.Created),
	}}, nil
}

func (s credentials) listAccessKeys(ctx context.Context, c *operation.Call, in *iam.ListAccessKeysInput) (*iam.ListAccessKeysOutput, error) {
	id, userName, err := keyOwner(ctx, s, c, in.UserName)
	if err != nil {
		return nil, err
	}
	keys, err := s.AccessKeys(ctx, c.Scope.Account, id)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(keys, func(a, b *identity.AccessKey) int { return strings.Compare(keyOrder(a), keyOrder(b)) })
	p, err := paged(keys, in.Marker, in.MaxItems, keyOrder)
	return &iam.ListAccessKeysOutput{
		IsTruncated: p.truncated, Marker: p.marker, AccessKeyMetadata: operation.Each(p.items, func(k *identity.AccessKey) types.AccessKeyMetadata {
			return types.AccessKeyMetadata{
				AccessKeyId: aws.String(k.AccessKeyID), Status: types.StatusType(k.Status), UserName: operation.Optional(userName), CreateDate: wholeSeconds(k.Created),
			}
		}),
	}, err
}

// keyOrder is a sort key for access keys, oldest first.
func keyOrder(k *identity.AccessKey) string {
	return strings.ToLower(k.Created.UTC().Format("20060102150405.000000000 ") + k.AccessKeyID)
}

// ownKey returns an access key if it belongs to the named user or the caller.
func ownKey(ctx context.Context, tx identity.Tx, c *operation.Call, userName *string, id string) (*identity.AccessKey, error) {
	owner, _, err := keyOwner(ctx, tx, c, userName)
	if err != nil {
		return nil, err
	}
	k, err := tx.AccessKey(ctx, id)
	if isMissing(err) || err == nil && (k.Account != c.Scope.Account || k.PrincipalID != owner) {
		return nil, noSuchEntity("The Access Key with id %s cannot be found.", id)
	}
	return k, err
}

func (s credentials) updateAccessKey(ctx context.Context, c *operation.Call, in *iam.UpdateAccessKeyInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		k, err := ownKey(ctx, tx, c, in.UserName, *in.AccessKeyId)
		if err != nil {
			return err
		}
		k.Status = identity.Status(in.Status)
		return tx.UpdateAccessKey(k)
	})
}

func (s credentials) deleteAccessKey(ctx context.Context, c *operation.Call, in *iam.DeleteAccessKeyInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		k, err := ownKey(ctx, tx, c, in.UserName, *in.AccessKeyId)
		if err != nil {
			return err
		}
		return tx.DeleteAccessKey(k)
	})
}

// getAccessKeyLastUsed returns "N/A" for a key that was never used, as IAM does.
func (s credentials) getAccessKeyLastUsed(ctx context.Context, _ *operation.Call, in *iam.GetAccessKeyLastUsedInput) (*iam.GetAccessKeyLastUsedOutput, error) {
	k, err := s.AccessKey(ctx, *in.AccessKeyId)
	if err != nil {
		return nil, err // onKeyOwner has checked that the key exists
	}
	out := &iam.GetAccessKeyLastUsedOutput{AccessKeyLastUsed: &types.AccessKeyLastUsed{Region: aws.String("N/A"), ServiceName: aws.String("N/A")}}
	if use := s.LastUse(k); !use.Time.IsZero() {
		out.AccessKeyLastUsed = &types.AccessKeyLastUsed{
			LastUsedDate: wholeSeconds(use.Time), Region: aws.String(use.Region), ServiceName: aws.String(use.Service),
		}
	}
	if k.PrincipalID != k.Account {
		user, err := s.EntityByID(ctx, k.PrincipalID)
		if err != nil {
			return nil, err
		}
		out.UserName = aws.String(user.Name)
	}
	return out, nil
}
