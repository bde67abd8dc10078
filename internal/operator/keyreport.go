package operator

import (
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

// GetKeyReportInput asks who can use a key of any account, and who has used it.
type GetKeyReportInput struct {
	KeyId     *string // a key ID, an alias of the caller's account, or the ARN of a key or alias
	NextToken *string
}

// GetKeyReportOutput has a page of principals, as from ListKeyAccess. Only the first page has Key and Usage.
type GetKeyReportOutput struct {
	Key        *InventoryKey
	Usage      *GetKeyUseOutput // of the last 30 days
	Principals []KeyAccess
	NextToken  *string
}

// likeListingAllKeys makes a row need the installation-wide permission of ListInstallationKeys instead of its own.
func (s *KeyService) likeListingAllKeys(row operation.Row) operation.Row {
	return row.WithResources(func(_ context.Context, c *operation.Call, _ any) ([]operation.Resource, error) {
		if !s.inFirstAccount(c) {
			return nil, denied(c, row.Name, onlyFirstAccount)
		}
		return []operation.Resource{{ARN: "*", Action: SigningName + ":ListInstallationKeys", Power: true}}, nil
	})
}

func (g *Groups) getKeyReport(ctx context.Context, c *operation.Call, in *GetKeyReportInput) (*GetKeyReportOutput, error) {
	k, err := g.Keys.keyInAnyAccount(ctx, c.Scope, *in.KeyId)
	if err != nil {
		return nil, err
	}
	page, err := g.Keys.keyAccessPage(ctx, k, &ListKeyAccessInput{NextToken: in.NextToken})
	if err != nil {
		return nil, err
	}

	out := &GetKeyReportOutput{Principals: page.Principals, NextToken: page.NextToken}
	if in.NextToken != nil {
		return out, nil
	}

	if out.Key, err = g.Keys.inventoryEntry(ctx, c, k); err != nil {
		return nil, err
	}
	if out.Usage, err = g.Trail.keyUse(ctx, k, &GetKeyUseInput{}); err != nil {
		return nil, err
	}
	return out, nil
}

// keyInAnyAccount checks no permissions. Of the replicas with an ID, it prefers the one in the caller's Region.
func (s *KeyService) keyInAnyAccount(ctx context.Context, scope arn.Scope, name string) (*keys.Snapshot, error) {
	resource := name
	if parsed, err := arn.Parse(name); err == nil {
		scope = parsed.Scope()
		resource = strings.TrimPrefix(parsed.Resource, keys.KeyPrefix)
	} else if keys.WellFormed(name) {
		found, err := s.Keys.Access.Store.WithID(ctx, name)
		if err != nil {
			return nil, err
		}

		if len(found) > 1 {
			found = slices.DeleteFunc(found, func(k *keys.Key) bool { return k.Scope.Region != scope.Region })
			if len(found) != 1 {
				return nil, fault.New("ValidationException", "Several keys have the ID %s. Specify the key ARN.", name)
			}
		}
		if len(found) == 1 {
			scope = found[0].Scope
		}
	}

	target, err := s.Keys.Access.Lookup(ctx, scope, resource, name, access.ByAnyName)
	return target.Key, err
}

// inventoryEntry fails rather than omit a property, which could make the key look unused.
func (s *KeyService) inventoryEntry(ctx context.Context, c *operation.Call, k *keys.Snapshot) (*InventoryKey, error) {
	v := &inventory{KeyService: s, call: c, allAccounts: true, usesSince: s.awaitUses(ctx)}
	details, err := v.readDetails(ctx, k.Scope, []*keys.Snapshot{k})
	if err != nil {
		return nil, err
	}

	entry := v.describe(ctx, k, details)
	if len(entry.Unknown) > 0 || !details.allAliases {
		return nil, errors.New("the aliases or the last use of key " + k.ARN + " cannot be read")
	}
	return &entry, nil
}
