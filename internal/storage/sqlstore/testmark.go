package sqlstore

import (
	"context"
	"time"

	"keyward/internal/base/arn"
)

// TestMarkSetting exists only in installations for tests. See package testmark.
const TestMarkSetting = "test installation"

// IsUnused reports whether no startup has created an account or a key yet. It also works before a
// migration, and counts corrupted rows.
func (db *DB) IsUnused(ctx context.Context) (bool, error) { return isUnused(ctx, db.read) }

func isUnused(ctx context.Context, from queryer) (unused bool, err error) {
	const query = `SELECT NOT EXISTS (SELECT 1 FROM account) AND NOT EXISTS (SELECT 1 FROM kms_key)
		AND NOT EXISTS (SELECT 1 FROM setting WHERE name = 'first account')`
	err = from.QueryRowContext(ctx, query).Scan(&unused)
	return unused, err
}

// MarkIfUnused stores TestMarkSetting, unless a startup has used the database, even a concurrent one.
func (db *DB) MarkIfUnused(ctx context.Context, mark []byte) error {
	return db.change(ctx, nil, func(t transaction) error {
		if unused, err := isUnused(ctx, t); !unused || err != nil {
			return err
		}
		return t.putSetting(TestMarkSetting, mark)
	})
}

// KeyLabel identifies a KMS key to a person.
type KeyLabel struct {
	Scope   arn.Scope
	ID      string
	Alias   string // the first one, or ""
	Created time.Time
}

// OldestKeys lists up to limit keys of all accounts and Regions. It also works before a migration,
// and does not verify the rows.
func (db *DB) OldestKeys(ctx context.Context, limit int) ([]KeyLabel, error) {
	const query = `SELECT k.account, k.region, k.id, k.created_ms, coalesce((
			SELECT min(a.name) FROM kms_alias a
			WHERE a.account = k.account AND a.region = k.region AND a.key_id = k.id), '')
		FROM (SELECT account, region, id, created_ms FROM kms_key ORDER BY created_ms, id LIMIT ?) k
		ORDER BY k.created_ms, k.id`

	return queryAll(ctx, db.read, func(row scanner) (k KeyLabel, err error) {
		var created int64
		err = row.Scan(&k.Scope.Account, &k.Scope.Region, &k.ID, &created, &k.Alias)
		k.Created = time.UnixMilli(created)
		return k, err
	}, query, limit)
}
