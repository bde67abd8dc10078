package access

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/paging"
)

// errServiceFilter refuses filters that only services may use (AWS KMS API Reference, ListGrants and ListRetirableGrants).
var errServiceFilter = exception.Unsupported("Only AWS services can list grants by a service principal.")

func (s *Service) ListGrants(ctx context.Context, call *operation.Call, in *kms.ListGrantsInput) (*kms.ListGrantsOutput, error) {
	size := paging.Size(in.Limit, 50)
	if in.GranteeServicePrincipal != nil {
		return nil, errServiceFilter
	}
	if in.GrantId != nil && !isGrantID(*in.GrantId) {
		return nil, errGrantID
	}
	k, err := s.UsableKey(ctx, call, ToGrants("ListGrants"), *in.KeyId)
	if err != nil {
		return nil, err
	}
	f := keys.GrantFilter{ID: aws.ToString(in.GrantId)}
	if f.Grantee, err = s.handle(ctx, aws.ToString(in.GranteePrincipal)); err != nil {
		return nil, err
	}
	l := paging.New("ListGrants", k.Scope, k.ID+"\x00"+f.ID+"\x00"+f.Grantee)
	if f.After, err = l.After(in.Marker); err != nil {
		return nil, err
	}
	found, err := s.Store.Grants(ctx, k.Scope, k.ID, f, size+1)
	if err != nil {
		return nil, exception.Internal("listing grants", err)
	}
	found, truncated := paging.Cut(found, size)
	out := &kms.ListGrantsOutput{Truncated: truncated}
	out.Grants, err = s.grantEntries(ctx, found)
	if err == nil && truncated {
		out.NextMarker = l.Marker(found[size-1].ID)
	}
	return out, err
}

// handle returns the Party.Handle for a principal in a filter. A deleted principal is named by its unique ID.
func (s *Service) handle(ctx context.Context, name string) (string, error) {
	if keys.PrincipalKindOf(name) == keys.NoPrincipal {
		return name, nil
	}
	p, err := s.party(ctx, name)
	if fault.Is(err, "InvalidArnException") {
		return name, nil // matches no grant
	}
	return p.Handle(), err
}

// ListRetirableGrants lists the grants in the Region that name a principal of the caller's account as retiring
// principal. Their keys may belong to any account.
func (s *Service) ListRetirableGrants(
	ctx context.Context, call *operation.Call, in *kms.ListRetirableGrantsInput,
) (*kms.ListRetirableGrantsOutput, error) {
	size := paging.Size(in.Limit, 50)
	if in.RetiringServicePrincipal != nil {
		return nil, errServiceFilter
	}
	if in.RetiringPrincipal == nil {
		return nil, exception.Missing("retiringPrincipal")
	}
	if err := s.authorizeListRetirable(ctx, call, *in.RetiringPrincipal); err != nil {
		return nil, err
	}
	retiring, err := s.party(ctx, *in.RetiringPrincipal)
	if err != nil {
		return nil, err
	}
	l := paging.New("ListRetirableGrants", call.Scope, retiring.Handle())
	after, err := l.After(in.Marker)
	if err != nil {
		return nil, err
	}
	found, err := s.Store.RetirableGrants(ctx, call.Scope.Region, retiring.Handle(), after, size+1)
	if err != nil {
		return nil, exception.Internal("listing retirable grants", err)
	}
	found, truncated := paging.Cut(found, size)
	out := &kms.ListRetirableGrantsOutput{Truncated: truncated}
	out.Grants, err = s.grantEntries(ctx, found)
	if err == nil && truncated {
		out.NextMarker = l.Marker(found[size-1].ID)
	}
	return out, err
}

// authorizeListRetirable checks the permission. The retiring principal must belong to the caller's account.
func (s *Service) authorizeListRetirable(ctx context.Context, call *operation.Call, retiring string) error {
	if keys.PrincipalKindOf(retiring) == keys.NoPrincipal {
		return fault.New("InvalidArnException", "ARN is not valid: %s", retiring)
	}
	a, err := arn.Parse(retiring)
	if err != nil {
		return err
	}
	q := To("ListRetirableGrants")
	return s.AuthorizeByIdentity(ctx, call, &q, &Target{ARN: retiring, Account: a.Account})
}

func (s *Service) grantEntries(ctx context.Context, found []keys.Grant) ([]types.GrantListEntry, error) {
	entries := make([]types.GrantListEntry, len(found))
	for i := range found {
		var err error
		if entries[i], err = s.grantEntry(ctx, &found[i]); err != nil {
			return nil, err
		}
	}
	return entries, nil
}

// inOrder returns operations in the order of AWS's service model.
func inOrder(operations []types.GrantOperation) []types.GrantOperation {
	all := types.GrantOperation("").Values()
	return slices.SortedFunc(slices.Values(operations), func(a, b types.GrantOperation) int {
		return cmp.Compare(slices.Index(all, a), slices.Index(all, b))
	})
}

func (s *Service) grantEntry(ctx context.Context, g *keys.Grant) (e types.GrantListEntry, err error) {
	grantee, err := s.displayName(ctx, g.Grantee)
	if err != nil {
		return e, err
	}
	e = types.GrantListEntry{
		KeyId: aws.String(g.Scope.Key(g.KeyID)), GrantId: &g.ID, Name: &g.Name, CreationDate: &g.Created,
		GranteePrincipal: &grantee, IssuingAccount: aws.String(arn.Root(g.Issuer)), Operations: inOrder(g.Operations),
	}
	if g.Retiring != (keys.Party{}) {
		retiring, err := s.displayName(ctx, g.Retiring)
		if err != nil {
			return e, err
		}
		e.RetiringPrincipal = &retiring
	}
	if g.SourceARN != "" {
		e.GranteePrincipal, e.GranteeServicePrincipal = nil, e.GranteePrincipal
	}
	if g.RetiringService {
		e.RetiringPrincipal, e.RetiringServicePrincipal = nil, e.RetiringPrincipal
	}
	if g.Equals != nil || g.Subset != nil || g.SourceARN != "" {
		e.Constraints = &types.GrantConstraints{
			EncryptionContextEquals: maps.Clone(g.Equals), EncryptionContextSubset: maps.Clone(g.Subset), SourceArn: operation.Optional(g.SourceARN),
		}
	}
	return e, nil
}
