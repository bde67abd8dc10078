package sqlstore

import (
	"context"
	"fmt"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// A reference links a KMS key to its key material in a cluster. SQL alone cannot show that key
// material is unreferenced, because the corrupted part of a row may be the reference.
type reference struct{ storeID, backingKeyID string }

// mayBeInCluster selects the keys that show any sign of having their key material in a cluster,
// so that a corrupted column cannot hide one.
const mayBeInCluster = ` AND (origin = 'AWS_CLOUDHSM' OR length(wrapped) = 0)`

// verifyReferences returns the references of all keys in CloudHSM key stores, or a
// *fault.IntegrityError if such a key or a key store is corrupted. Without integrity protection
// there is nothing to verify, and the result is empty.
func verifyReferences(ctx context.Context, from source) (map[reference]bool, error) {
	if !from.verifier(ctx).demands() {
		return nil, nil
	}

	stores, err := keyStoreTable.by("", "").all(ctx, from)
	if err != nil || len(stores) == 0 {
		return nil, err
	}

	return readReferences(ctx, from)
}

// readReferences is like verifyReferences, but reads only keys, and also without integrity protection.
func readReferences(ctx context.Context, from source) (map[reference]bool, error) {
	storeID := slices.Index(keyTable.columns, "store_id")
	backingKeyID := slices.Index(keyTable.columns, "backing_key_id")
	inUse := make(map[reference]bool)
	var corrupted []fault.Record

	err := keyTable.walk(ctx, from, mayBeInCluster, false, func(v verifier, page []row) error {
		for _, r := range page {
			err := v.require(keyTable.layout, r)
			if fault.UnlessNoProof(err) != nil {
				return err
			}
			corrupted = append(corrupted, fault.Corrupted(err)...)
			inUse[reference{fmt.Sprint(r.values[storeID]), fmt.Sprint(r.values[backingKeyID])}] = true
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	if len(corrupted) > 0 {
		return nil, &fault.IntegrityError{Records: corrupted}
	}
	return inUse, nil
}

// BackingKeysInUse implements keystore.Store. It reads the unclaimed keys first, so that it cannot
// miss a backing key that CreateKey claims between the two reads.
func (s keyStores) BackingKeysInUse(ctx context.Context) (map[string]bool, error) {
	unclaimed, err := unclaimedTable.by("", "").all(ctx, s.db.read)
	if err != nil {
		return nil, err
	}
	references, err := readReferences(ctx, s.db.read)
	if err != nil {
		return nil, err
	}

	inUse := make(map[string]bool)
	for _, u := range unclaimed {
		inUse[u.BackingKeyID] = true
	}
	for r := range references {
		inUse[r.backingKeyID] = true
	}
	return inUse, nil
}

// Discards implements keys.Store.
func (s *kmsStore) Discards(ctx context.Context, limit int) ([]*keys.Key, error) {
	all, err := discardTable.by("", unused(discardTable.name)+` ORDER BY seq LIMIT ?`).page(ctx, s.db.read, limit)
	if err != nil || len(all) == 0 {
		return nil, err
	}

	inUse, err := verifyReferences(ctx, s.db.read)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(k *keys.Key) bool {
		return inUse[reference{k.StoreID, k.Material.BackingKeyID}]
	}), nil
}
