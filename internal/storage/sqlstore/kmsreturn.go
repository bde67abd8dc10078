package sqlstore

import (
	"context"
	"errors"
	"strings"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// grantCursorPrefix is followed by a key ARN in the name of a setting; see keys.Tx.GrantCursor.
const grantCursorPrefix = "returning key/"

func (t kmsTx) ReinstateKey(k *keys.Key, now time.Time) error {
	if k.InCluster() {
		if err := t.requireStore(k.StoreID); err != nil {
			return err
		}
		if err := t.cancelCleanups(k); err != nil {
			return err
		}
	}

	if err := t.InsertKey(k); err != nil {
		return err
	}
	return t.restartTracking(k, now)
}

// cancelCleanups removes the records that permit erasing a key's material from its cluster.
func (t kmsTx) cancelCleanups(k *keys.Key) error {
	const pending = `SELECT EXISTS (SELECT 1 FROM kms_discard WHERE account = ? AND region = ? AND id = ?)`

	var discarding bool
	err := t.tx.QueryRowContext(t.ctx, pending, k.Scope.Account, k.Scope.Region, k.ID).Scan(&discarding)
	if err != nil {
		return err
	}
	if discarding {
		return keys.ErrDiscardPending
	}

	// A restored backup has this row if it was made while the key was being created.
	err = t.exec(`DELETE FROM unclaimed_backing_key WHERE backing_key_id = ?`, k.Material.BackingKeyID)
	if err != nil {
		return err
	}
	return t.exec(`DELETE FROM setting WHERE name = ?`, tombstonePrefix+k.ARN())
}

func (t kmsTx) GrantCursor(key keys.KeyRef) (string, error) {
	cursor, err := settingTable.by("name", "").one(t.ctx, t, grantCursorPrefix+key.Scope.Key(key.ID))
	if errors.Is(err, fault.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return string(cursor.value), nil
}

func (t kmsTx) SetGrantCursor(key keys.KeyRef, cursor string) error {
	name := grantCursorPrefix + key.Scope.Key(key.ID)
	if cursor == "" {
		return t.exec(`DELETE FROM setting WHERE name = ?`, name)
	}
	return t.storeSetting(name, []byte(cursor))
}

// KeysAwaitingGrants returns the ARNs of the keys that have a keys.Tx.GrantCursor.
func (db *DB) KeysAwaitingGrants(ctx context.Context) ([]string, error) {
	const query = `SELECT name FROM setting WHERE name LIKE '` + grantCursorPrefix + `%'`

	names, err := queryAll(ctx, db.read, scanValue[string], query)
	for n, name := range names {
		names[n] = strings.TrimPrefix(name, grantCursorPrefix)
	}
	return names, err
}
