package sqlstore

import (
	"context"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/keystore"
)

var unclaimedTable = describe(layout{name: "unclaimed_backing_key", key: 1}, func(u *keystore.UnclaimedKey) []field {
	return []field{{"backing_key_id", &u.BackingKeyID}, {"store_id", &u.StoreID}, {"requested_ms", asMillis(&u.Requested)}, {"abandoned", &u.Abandoned}}
})

// UnclaimedKeys implements keystore.Store.
func (s keyStores) UnclaimedKeys(ctx context.Context, storeID string) ([]keystore.UnclaimedKey, error) {
	q := unclaimedTable.by("store_id", unused(unclaimedTable.name)+` ORDER BY requested_ms, backing_key_id`)
	all, err := byValue(q.proved(ctx, s.db.read, storeID))
	if err != nil || !slices.ContainsFunc(all, func(u keystore.UnclaimedKey) bool { return u.Abandoned }) {
		return all, err
	}

	inUse, err := verifyReferences(ctx, s.db.read)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(u keystore.UnclaimedKey) bool {
		return inUse[reference{u.StoreID, u.BackingKeyID}]
	}), nil
}

func (t keyStoreTx) InsertUnclaimed(u keystore.UnclaimedKey) error {
	if err := t.requireStore(u.StoreID); err != nil {
		return err
	}
	return unclaimedTable.insert(t.transaction, &u)
}

func (t keyStoreTx) Abandon(backingKeyID string) error {
	u, err := unclaimedTable.by("backing_key_id", "").one(t.ctx, t, backingKeyID)
	if err != nil {
		return err
	}
	return t.abandon(u)
}

func (t keyStoreTx) AbandonAll(before time.Time) error {
	all, err := unclaimedTable.by("abandoned", ` AND requested_ms <= ?`).proved(t.ctx, t, false, millis(before))
	for _, u := range all {
		if err == nil {
			err = t.abandon(u)
		}
	}
	return err
}

func (t keyStoreTx) abandon(u *keystore.UnclaimedKey) error {
	u.Abandoned = true
	return unclaimedTable.put(t.transaction, u)
}

func (t keyStoreTx) DeleteUnclaimed(backingKeyID string) error {
	return t.modify(`DELETE FROM unclaimed_backing_key WHERE backing_key_id = ?`, backingKeyID)
}

// claimBackingKey assigns a backing key to a KMS key. It returns fault.ErrConflict if the backing key was abandoned.
func (t kmsTx) claimBackingKey(id string) error {
	if err := t.exec(`DELETE FROM unclaimed_backing_key WHERE backing_key_id = ? AND abandoned = 0`, id); err != nil {
		return err
	}
	var abandoned bool
	err := t.tx.QueryRowContext(t.ctx, `SELECT EXISTS (SELECT 1 FROM unclaimed_backing_key WHERE backing_key_id = ?)`, id).Scan(&abandoned)
	if err == nil && abandoned {
		return fault.ErrConflict
	}
	return err
}
