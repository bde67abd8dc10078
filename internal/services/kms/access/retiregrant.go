package access

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// RevokeGrant deletes a grant on behalf of the key's administrators.
func (s *Service) RevokeGrant(ctx context.Context, call *operation.Call, in *kms.RevokeGrantInput) (*operation.Void, error) {
	if !isGrantID(*in.GrantId) {
		return nil, errGrantID
	}
	k, err := s.Key(ctx, call, ToGrants("RevokeGrant"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	g, err := s.grant(ctx, k, *in.GrantId)
	if err != nil {
		return nil, err
	}
	return nil, s.deleteGrant(ctx, call, "RevokeGrant", k, g, aws.ToBool(in.DryRun))
}

// RetireGrant deletes a grant on behalf of its retiring principal, its grantee or the account that created it.
func (s *Service) RetireGrant(ctx context.Context, call *operation.Call, in *kms.RetireGrantInput) (*operation.Void, error) {
	keyName, id, err := s.grantToRetire(in)
	if id != "" {
		call.Event.Additional.Add("grantId", id)
	}
	if err != nil {
		return nil, err
	}
	t, err := s.Resolve(ctx, call, keyName, ByKey)
	if err != nil {
		return nil, err
	}
	if t.Key == nil {
		return nil, s.authorizeRetire(ctx, call, &t, nil)
	}
	k := t.Key
	if t.Account == call.Scope.Account {
		call.AddResource(keys.ResourceType, k.ARN)
	}
	g, err := s.grant(ctx, k, id)
	if fault.Is(err, "NotFoundException") {
		if t.Account == call.Scope.Account {
			t = Target{ARN: k.ARN, Account: NoAccount} // otherwise IAM policies could allow it
		}
		return nil, s.authorizeRetire(ctx, call, &t, nil)
	}
	if err != nil {
		return nil, err
	}
	if err := s.authorizeRetire(ctx, call, &t, g); err != nil {
		return nil, err
	}
	recordAccess(call, k)
	return nil, s.deleteGrant(ctx, call, "RetireGrant", k, g, aws.ToBool(in.DryRun))
}

// grantToRetire returns the grant in the request, which has either a grant token or key ID and grant ID.
func (s *Service) grantToRetire(in *kms.RetireGrantInput) (keyName, id string, err error) {
	switch {
	case in.GrantToken != nil && in.KeyId == nil && in.GrantId == nil:
		f, err := s.Tokens.read(*in.GrantToken)
		if err != nil {
			return "", "", errGrantToken
		}
		return f.keyARN, f.grantID, nil
	case in.GrantToken == nil && in.KeyId != nil && in.GrantId != nil:
		if !isGrantID(*in.GrantId) {
			return "", "", errGrantID
		}
		if !arn.Is(*in.KeyId) {
			return "", *in.GrantId, invalidARN(*in.KeyId)
		}
		return *in.KeyId, *in.GrantId, nil
	default:
		return "", aws.ToString(in.GrantId), exception.Invalid("Grant token OR (grant ID, key ID) must be specified.")
	}
}

// authorizeRetire checks the permission to retire a grant. The grant and IAM policies decide, but not the key policy
// (AWS KMS Developer Guide, "Retiring and revoking grants"). Nobody may retire a grant that does not exist (g is nil).
func (s *Service) authorizeRetire(ctx context.Context, call *operation.Call, t *Target, g *keys.Grant) error {
	q := To("RetireGrant")
	if g != nil {
		q.addConstraints(g)
	}
	c := s.newKeyContext(ctx, call, &q, t)
	c.request.ResourcePolicy = nil
	if g != nil {
		c.request.Grants = retirers(g, s.handles(c.request.Principal))
	}
	return c.check("")
}

// retirers returns the permissions to retire g: for the account that created it, for its retiring principal, and for
// its grantee if g allows RetireGrant. The caller's handles select the principals that it matches.
func retirers(g *keys.Grant, handles [5]string) []policy.Grant {
	all := []policy.Grant{{ID: g.ID, Grantee: g.Issuer, Operations: retiring}}
	if g.Retiring != (keys.Party{}) && slices.Contains(handles[:], g.Retiring.Handle()) {
		all = append(all, policy.Grant{ID: g.ID, Grantee: g.Retiring.PolicyGrantee(), Operations: retiring})
	}
	if slices.Contains(handles[:], g.Grantee.Handle()) {
		all = append(all, g.PolicyGrant())
	}
	return all
}

var retiring = []string{string(types.GrantOperationRetireGrant)}

// grant reads a grant of a key.
func (s *Service) grant(ctx context.Context, k *keys.Snapshot, id string) (*keys.Grant, error) {
	g, err := s.Store.Grant(ctx, k.Scope, k.ID, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, grantNotFound(id)
	}
	if err != nil {
		return nil, exception.Internal("reading a grant", err)
	}
	return g, nil
}

// deleteGrant deletes a grant. It takes effect immediately.
func (s *Service) deleteGrant(ctx context.Context, call *operation.Call, op string, k *keys.Snapshot, g *keys.Grant, dryRun bool) error {
	if err := s.Records.CheckState(op, k.Key); err != nil {
		return err
	}
	if dryRun {
		return exception.DryRun
	}
	return s.changeGrant(ctx, call, k, g, func(tx keys.Tx) error {
		call.Event.Response.Add("keyId", k.ARN)
		err := tx.DeleteGrant(k.Scope, k.ID, g.ID)
		if errors.Is(err, fault.ErrNotFound) {
			return grantNotFound(g.ID)
		}
		return err
	})
}
