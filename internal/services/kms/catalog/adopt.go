package catalog

import (
	"cmp"
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

// A test server creates the keys and aliases that another emulator has, such as those of a
// CloudFormation stack. Like AWS managed keys, they are created by the service and not by a caller.

// AdoptKey creates a key with new key material. It copies the identity, type, state, description
// and policy of original.
func (s *Service) AdoptKey(ctx context.Context, original keys.Key) (err error) {
	now := s.Now.Instant()
	k := &keys.Key{
		Scope: original.Scope, ID: original.ID, Version: 1, Created: now, Description: original.Description,
		Spec: original.Spec, Usage: original.Usage, State: original.State, Origin: types.OriginTypeAwsKms,
	}
	if strings.HasPrefix(k.ID, keys.MultiRegionPrefix) {
		k.PrimaryRegion = k.Scope.Region
	}
	if spec, ok := keyspec.Of(k.Spec); !ok || !spec.Has(k.Usage) {
		return exception.Unsupported("%s is not supported for %s.", k.Spec, k.Usage)
	}

	switch k.State {
	case types.KeyStateEnabled, types.KeyStateDisabled:
	case types.KeyStatePendingImport:
		k.Origin = types.OriginTypeExternal
	case types.KeyStatePendingDeletion:
		k.DeletionDate = cmp.Or(original.DeletionDate, now.AddDate(0, 0, 30))
	default:
		return fault.New("KMSInvalidStateException", "its state is %s.", k.State)
	}

	if err := s.Access.SetAdoptedPolicy(ctx, k, original.Policy); err != nil {
		return err
	}
	if !k.Imported() {
		if k.Material, err = s.Material.Generate(ctx, k); err != nil {
			return err
		}
	}

	return s.Records.Change(ctx, keys.ServiceEvent(now, "CreateKey", k), keys.OneKey(k), func(tx keys.Tx) error {
		if err := k.ChooseFormat(tx); err != nil {
			return err
		}
		return tx.InsertKey(k)
	})
}

// AdoptAlias creates an alias for a key. If the alias exists and points to the key with the ID previous,
// it is moved.
func (s *Service) AdoptAlias(ctx context.Context, name string, ref keys.KeyRef, previous string) error {
	k, err := s.Access.KeyByID(ctx, ref.Scope, ref.ID)
	if err != nil {
		return err
	}

	now := s.Now.Instant()
	event := keys.ServiceEvent(now, "CreateAlias", k.Key)
	event.Request.Add("aliasName", name)

	touched := keys.Touched{Aliases: []keys.AliasRef{{Scope: k.Scope, Name: name}}, Labels: []keys.KeyRef{ref}}
	if previous != "" {
		touched.Labels = append(touched.Labels, keys.KeyRef{Scope: k.Scope, ID: previous})
	}

	return s.Records.Change(ctx, event, touched, func(tx keys.Tx) error {
		// Unlike CreateAlias, this accepts a key in any state: the original got its alias earlier.
		if err := s.checkAliasTarget(tx, "DescribeKey", k); err != nil {
			return err
		}

		alias := &keys.Alias{Scope: k.Scope, Name: name, KeyID: k.ID, Created: now, Updated: now}
		if existing, err := tx.Alias(k.Scope, name); err == nil && existing.KeyID == previous {
			return tx.UpdateAlias(alias)
		}
		return tx.InsertAlias(alias)
	})
}
