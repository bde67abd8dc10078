package sqlstore

import (
	"context"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// Rescue changes what a database that was restored from a backup must not go on with. Keys that are pending deletion exist until the given
// time, so that they can be rescued. Sign-ins and sessions end, because the backup does not know which were revoked later.
func (db *DB) Rescue(ctx context.Context, event *audit.Event, until time.Time) error {
	return db.change(ctx, event, func(t transaction) error {
		all, err := keyTable.by("", ` AND deletion_ms > 0 AND deletion_ms < ?`).proved(ctx, t, millis(until)) // AcceptRows rescues the others
		if err != nil {
			return err
		}
		for _, k := range all {
			k.DeletionDate = until
			if err := (kmsTx{t}).UpdateKey(k); err != nil {
				return err
			}
		}
		return t.endTemporary()
	})
}

// InterfaceIDs returns the IDs of all network interfaces, even of those that cannot be decoded.
func (db *DB) InterfaceIDs(ctx context.Context) ([]string, error) {
	return queryAll(ctx, db.read, scanValue[string], `SELECT id FROM network_interface ORDER BY id`)
}

// CountKeys returns the number of keys in a key store.
func (db *DB) CountKeys(ctx context.Context, storeID string) (keys int, err error) {
	return keys, db.read.QueryRowContext(ctx, `SELECT count(*) FROM kms_key WHERE store_id = ? AND store_id <> ''`, storeID).Scan(&keys)
}

// KeyIDsInStore returns the IDs of the keys in a key store, without verifying their rows.
func (db *DB) KeyIDsInStore(ctx context.Context, storeID string) ([]string, error) {
	const query = `SELECT id FROM kms_key WHERE store_id = ? AND store_id <> '' ORDER BY id`
	return queryAll(ctx, db.read, scanValue[string], query, storeID)
}

// ScopesOfKey returns the scopes that have a key with an ID. It also works before a migration, because
// it reads no other columns.
func (db *DB) ScopesOfKey(ctx context.Context, id string) ([]arn.Scope, error) {
	rows, err := db.read.QueryContext(ctx, `SELECT account, region FROM kms_key WHERE id = ?`, id)
	return collect(rows, err, func(row scanner) (scope arn.Scope, err error) {
		err = row.Scan(&scope.Account, &scope.Region)
		return scope, err
	})
}

// CountAllKeys returns the number of keys in all accounts and Regions.
func (db *DB) CountAllKeys(ctx context.Context) (count int, err error) {
	err = db.read.QueryRowContext(ctx, `SELECT count(*) FROM kms_key`).Scan(&count)
	return count, err
}

// AllKeys lists the keys of all accounts and Regions. Only Scope and ID are set, so that a damaged record does not hide the others.
func (db *DB) AllKeys(ctx context.Context) ([]keys.Key, error) {
	rows, err := db.read.QueryContext(ctx, `SELECT account, region, id FROM kms_key ORDER BY account, region, id`)
	return collect(rows, err, func(row scanner) (k keys.Key, err error) {
		return k, row.Scan(&k.Scope.Account, &k.Scope.Region, &k.ID)
	})
}

// AllAccessKeys returns the access keys of all accounts.
func (db *DB) AllAccessKeys(ctx context.Context) ([]*identity.AccessKey, error) {
	return allAccessKeys.proved(ctx, db.read)
}

var allAccessKeys = accessKeyTable.by("", ` ORDER BY id`)
