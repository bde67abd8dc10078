package sqlstore

import (
	"context"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/keystore"
)

// UnclaimedKeys implements keystore.Store. It leaves out forged rows that name the material of a KMS key, which would be erased.
func (s keyStores) UnclaimedKeys(ctx context.Context, storeID string) ([]keystore.UnclaimedKey, error) {
	rows, err := s.db.read.QueryContext(ctx, `SELECT store_id, backing_key_id, requested_ms, abandoned
		FROM unclaimed_backing_key u WHERE store_id = ?
		AND NOT EXISTS (SELECT 1 FROM kms_key k WHERE k.store_id <> '' AND k.store_id = u.store_id AND k.backing_key_id = u.backing_key_id)
		ORDER BY requested_ms, backing_key_id`, storeID)
	return collect(rows, err, func(row scanner) (keystore.UnclaimedKey, error) {
		var u keystore.UnclaimedKey
		var requested int64
		err := row.Scan(&u.StoreID, &u.BackingKeyID, &requested, &u.Abandoned)
		u.Requested = fromMillis(requested)
		return u, err
	})
}

func (t keyStoreTx) InsertUnclaimed(u keystore.UnclaimedKey) error {
	if err := t.requireStore(u.StoreID); err != nil {
		return err
	}
	return t.insert(`INSERT INTO unclaimed_backing_key (store_id, backing_key_id, requested_ms, abandoned) VALUES (?, ?, ?, ?)`,
		u.StoreID, u.BackingKeyID, millis(u.Requested), u.Abandoned)
}

func (t keyStoreTx) Abandon(backingKeyID string) error {
	return t.modify(`UPDATE unclaimed_backing_key SET abandoned = 1 WHERE backing_key_id = ?`, backingKeyID)
}

func (t keyStoreTx) AbandonAll(before time.Time) error {
	return t.exec(`UPDATE unclaimed_backing_key SET abandoned = 1 WHERE abandoned = 0 AND requested_ms <= ?`, millis(before))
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
