package keystore

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/kms/keys"
)

// Reasons for keeping unused key material.
const (
	keptNoRecord  = "no record shows that its KMS key was deleted"
	keptCorrupted = "a record of its KMS key failed its integrity check"
	keptOtherID   = "its ID differs from the deleted KMS key's backing key ID"
	keptRelabeled = "its label was changed"
	keptInUse     = "a KMS key uses it"
)

// UnusedKey is a key of kmsuser that no KMS key uses. It is an orphan only if its label and ID
// match a tombstone (keys.Tx.InsertTombstone). The absence of a KMS key proves nothing, because the
// database may be older than the cluster. Audit events do not count: they have no integrity tags.
type UnusedKey struct {
	Label        string
	BackingKeyID string
	// KeepReason says why KMS does not delete the key. It is empty for an orphan.
	KeepReason string
}

// UnusedKeys lists the unused keys in a store's cluster.
func (m *Manager) UnusedKeys(
	ctx context.Context, call *operation.Call, storeID string,
) (unused []UnusedKey, err error) {
	err = m.withSession(ctx, call, storeID, func(ctx context.Context, pool Pool) error {
		held, err := ownKeys(ctx, pool, hsmproto.FindKeysRequest{})
		if err != nil {
			return err
		}

		// The database is read second, so that it knows every key that CreateKey has generated.
		inUse, err := m.store.BackingKeysInUse(ctx)
		if err != nil {
			return err
		}

		for _, key := range held {
			id := hex.EncodeToString(key.ID)
			if inUse[id] {
				continue
			}

			reason, err := m.keepReason(ctx, call.Scope, key)
			if err != nil {
				return err
			}
			unused = append(unused, UnusedKey{Label: key.Label, BackingKeyID: id, KeepReason: reason})
		}
		return nil
	})
	return unused, err
}

// keepReason returns UnusedKey.KeepReason.
func (m *Manager) keepReason(ctx context.Context, scope arn.Scope, key hsmproto.Key) (string, error) {
	keyID, ok := keyIDIn(scope, key.Label)
	if !ok {
		return keptNoRecord, nil
	}

	backingKeyID, err := m.store.Tombstone(ctx, scope, keyID)
	switch {
	case errors.Is(err, fault.ErrNoProof):
		return keptCorrupted, nil
	case errors.Is(err, fault.ErrNotFound):
		return keptNoRecord, nil
	case err != nil:
		return "", err
	case backingKeyID != hex.EncodeToString(key.ID):
		return keptOtherID, nil
	}
	return "", nil
}

// DeleteOrphan deletes the key material of a deleted KMS key from a store's cluster. It returns
// false if the cluster does not contain the key material.
func (m *Manager) DeleteOrphan(
	ctx context.Context, call *operation.Call, storeID, keyARN string,
) (deleted bool, err error) {
	keyID, ok := keyIDIn(call.Scope, keyARN)
	if !ok {
		return false, invalid("KeyArn must be the ARN of a KMS key in this account and Region.")
	}
	call.AddResource("AWS::KMS::Key", keyARN)

	err = m.withSession(ctx, call, storeID, func(ctx context.Context, pool Pool) error {
		found, err := m.findMaterial(ctx, pool, call.Scope, keyID)
		if err != nil || len(found) == 0 {
			return err
		}
		call.Event.Additional.Add("backingKeyId", hex.EncodeToString(found[0].ID))

		if err := m.requireOrphan(ctx, call.Scope, keyARN, found[0]); err != nil {
			return err
		}

		err = pool.DeleteKey(ctx, found[0].Reference)
		if hsmproto.IsCode(err, hsmproto.CodeKeyNotFound) {
			return nil
		}
		if hsmproto.IsCode(err, hsmproto.CodeKeyAttribute) {
			return notDeleted(keyARN, "its destroyable attribute is false")
		}
		deleted = err == nil
		return err
	})
	if deleted {
		m.keysChanged()
	}
	return deleted, err
}

// findMaterial searches by the ID in a KMS key's tombstone, or by label if there is no tombstone.
// The HSMs keep the IDs of secret keys unique.
func (m *Manager) findMaterial(
	ctx context.Context, pool Pool, scope arn.Scope, keyID string,
) ([]hsmproto.Key, error) {
	backingKeyID, err := m.store.Tombstone(ctx, scope, keyID)
	if errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrNoProof) {
		return ownKeys(ctx, pool, hsmproto.FindKeysRequest{Label: new(scope.Key(keyID))})
	}
	if err != nil {
		return nil, err
	}

	id, err := hex.DecodeString(backingKeyID)
	if err != nil {
		return nil, err
	}
	return ownKeys(ctx, pool, hsmproto.FindKeysRequest{ID: &id})
}

// requireOrphan checks a result of findMaterial. CreateKey never reuses key material. A key that
// returns from a backup in the moment before the deletion must return again, from the same file.
func (m *Manager) requireOrphan(
	ctx context.Context, scope arn.Scope, keyARN string, key hsmproto.Key,
) error {
	reason, err := m.keepReason(ctx, scope, key)
	if err != nil {
		return err
	}

	inUse, err := m.store.BackingKeysInUse(ctx)
	switch {
	case err != nil:
		return err
	case inUse[hex.EncodeToString(key.ID)]:
		return notDeleted(keyARN, keptInUse)
	case key.Label != keyARN:
		return notDeleted(keyARN, keptRelabeled)
	case reason != "":
		return notDeleted(keyARN, reason)
	}
	return nil
}

func notDeleted(keyARN, reason string) error {
	return fault.New("ConflictException", "The key material of %s was not deleted: %s.", keyARN, reason)
}

// keyIDIn returns the key ID if text is the ARN of a KMS key in the scope.
func keyIDIn(scope arn.Scope, text string) (string, bool) {
	id, ok := strings.CutPrefix(text, scope.Key(""))
	return id, ok && keys.WellFormed(id)
}
