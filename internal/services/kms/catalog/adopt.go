package catalog

import (
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keys"
)

// A test server creates the keys and aliases that another emulator has, such as those of a
// CloudFormation stack. Like AWS managed keys, they are created by the service and not by a caller.

// AdoptKey creates a symmetric key with new key material. It checks the policy like CreateKey.
func (s *Service) AdoptKey(ctx context.Context, ref keys.KeyRef, policy string) (err error) {
	now := s.Now.Instant()
	k := &keys.Key{
		Scope: ref.Scope, ID: ref.ID, Version: 1, Created: now, State: types.KeyStateEnabled,
		Spec: types.KeySpecSymmetricDefault, Usage: types.KeyUsageTypeEncryptDecrypt, Origin: types.OriginTypeAwsKms,
	}
	if strings.HasPrefix(k.ID, keys.MultiRegionPrefix) {
		k.PrimaryRegion = k.Scope.Region
	}

	if err := s.Access.SetAdoptedPolicy(ctx, k, policy); err != nil {
		return err
	}
	if k.Material, err = s.Material.Generate(ctx, k); err != nil {
		return err
	}

	return s.Records.Change(ctx, keys.ServiceEvent(now, "CreateKey", k), keys.OneKey(k), func(tx keys.Tx) error {
		if err := k.ChooseFormat(tx); err != nil {
			return err
		}
		return tx.InsertKey(k)
	})
}

// AdoptAlias creates an alias for a key, which must still be able to get one.
func (s *Service) AdoptAlias(ctx context.Context, name string, ref keys.KeyRef) error {
	k, err := s.Access.KeyByID(ctx, ref.Scope, ref.ID)
	if err != nil {
		return err
	}

	now := s.Now.Instant()
	event := keys.ServiceEvent(now, "CreateAlias", k.Key)
	event.Request.Add("aliasName", name)
	touched := keys.Touched{Aliases: []keys.AliasRef{{Scope: k.Scope, Name: name}}, Labels: []keys.KeyRef{ref}}

	return s.Records.Change(ctx, event, touched, func(tx keys.Tx) error {
		if err := s.checkAliasTarget(tx, "CreateAlias", k); err != nil {
			return err
		}
		return tx.InsertAlias(&keys.Alias{Scope: k.Scope, Name: name, KeyID: k.ID, Created: now, Updated: now})
	})
}
