package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
)

// External are the situations of an external key store. They never change its proxy configuration: UpdateCustomKeyStore rejects an
// endpoint, path or credential that fails a health check, and KMS never returns the secret that a repair would need.
var External = []*Situation{
	{
		Name: "external-disconnected", Page: diagnosis.ManualNotConnected, Pager: pagerDecrypt,
		effect: closes, part: connection, alone: true, cause: func(ctx context.Context, s *Site) error { return s.disconnect(ctx) },
		Hints: []string{
			"The proxy is healthy, but it is not receiving requests. Check the key's KeyState.",
			"Someone disconnected the key store.",
		},
	},
	{
		Name: "external-kms-key-disabled", Page: diagnosis.ManualDisabledKey, Pager: pagerDecrypt,
		effect: cuts, part: keys, alone: true, cause: disableKey,
		Hints: []string{
			"The key store is CONNECTED, and the proxy is healthy. Check which exception the failing call returns.",
			"A disabled external key causes KMSInvalidStateException, but this call returns a different exception.",
			"Someone disabled the KMS key.",
		},
	},
}

// ErrNoExternalKey is returned by Record if a situation needs an external key store, and none can be used.
var ErrNoExternalKey = errors.New("this scenario requires a connected external key store with an enabled key, but none was found")

// recordExternal is Record for an external key store. It borrows a key, because only the key manager can create an external key.
func (s *Site) recordExternal(ctx context.Context) error {
	all, err := s.allKeys(ctx, types.OriginTypeExternalKeyStore)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(k *types.KeyMetadata) bool { return k.KeyState != types.KeyStateEnabled })
	if len(all) == 0 {
		return ErrNoExternalKey
	}
	oldest := slices.MinFunc(all, func(a, b *types.KeyMetadata) int { return a.CreationDate.Compare(*b.CreationDate) })
	s.Before = Before{Store: aws.ToString(oldest.CustomKeyStoreId), External: true}
	for _, k := range all {
		if s.usable(k) {
			s.Before.Keys = append(s.Before.Keys, *k.KeyId)
		}
	}
	if err := s.encryptWith(ctx, *oldest.Arn); err != nil {
		return err
	}
	return s.pointAlias(ctx, *oldest.Arn)
}

func disableKey(ctx context.Context, s *Site) error {
	_, err := s.kms.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &s.Before.KeyARN})
	return err
}

// repairExternal connects the key store and enables the drill's key. It fails while the proxy does, which a drill cannot repair.
func (s *Site) repairExternal(ctx context.Context) error {
	store, err := s.settled(ctx)
	if err != nil {
		return err
	}
	if store.ConnectionState != types.ConnectionStateTypeConnected {
		if err := s.cli.runProcedure(ctx, diagnosis.ProcedureConnect, s.Before.Store); err != nil {
			return s.proxyFails(err)
		}
	}
	// Only now does the KeyState show whether the key is disabled.
	if err := s.repairKey(ctx); err != nil || s.Before.KeyARN == "" {
		return err
	}
	if err := s.use(ctx); err != nil {
		return s.proxyFails(err)
	}
	return nil
}

func (s *Site) proxyFails(err error) error {
	return fmt.Errorf("a drill cannot repair the proxy or its key manager; run `keyward doctor --key %s` "+
		"to find the cause: %w", Alias, err)
}
