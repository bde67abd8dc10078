package keystore

import (
	"context"
	"encoding/hex"

	"keyward/internal/api/operation"
	"keyward/internal/hsm/hsmproto"
)

// StoredCluster returns the ID of a store's cluster according to the database, and adds the store
// to the call's event. The ID is empty for an external key store.
func (m *Manager) StoredCluster(ctx context.Context, call *operation.Call, storeID string) (string, error) {
	r, err := m.read(ctx, call.Scope, storeID)
	if err != nil {
		return "", err
	}

	addStoreDetails(call, r)
	return r.ClusterID, nil
}

// BackingKeys returns the IDs of kmsuser's secret keys that match a filter.
func (m *Manager) BackingKeys(
	ctx context.Context, call *operation.Call, storeID string, filter hsmproto.FindKeysRequest,
) (map[string]bool, error) {
	ids := make(map[string]bool)
	if filter.Class != nil && *filter.Class != hsmproto.ClassSecret {
		return ids, nil
	}

	err := m.withSession(ctx, call, storeID, func(ctx context.Context, pool Pool) error {
		found, err := ownKeys(ctx, pool, filter)
		for _, key := range found {
			ids[hex.EncodeToString(key.ID)] = true
		}
		return err
	})
	return ids, err
}
