package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// KMS returns the store of keys, aliases and grants.
func (db *DB) KMS() keys.Store { return &kmsStore{db} }

type kmsStore struct {
	db *DB
}

// keyTable needs no proof of due_ms, because due work checks the dates in the other columns.
var keyTable = describe(
	layout{name: "kms_key", key: 3, exempt: []string{"due_ms"}, sealed: []string{"wrapped", "details"}, material: true},
	func(k *keys.Key) []field {
		return []field{
			{"account", &k.Scope.Account}, {"region", &k.Scope.Region}, {"id", &k.ID}, {"version", &k.Version}, {"created_ms", asMillis(&k.Created)},
			{"description", &k.Description}, {"spec", &k.Spec}, {"usage", &k.Usage}, {"origin", &k.Origin}, {"state", &k.State},
			{"deletion_ms", asMillis(&k.DeletionDate)}, {"store_id", &k.StoreID}, {"policy", &k.Policy}, {"tags", (*tagPairs)(&k.Tags)},
			{"material_id", &k.Material.ID}, {"wrapped", &k.Material.Wrapped}, {"backing_key_id", &k.Material.BackingKeyID},
			{"primary_region", &k.PrimaryRegion}, {"details", (*detailsColumn)(k)}, {"due_ms", (*dueColumn)(k)},
			{"ciphertext_format", &k.Format},
		}
	})

var aliasTable = describe(layout{name: "kms_alias", key: 3}, func(a *keys.Alias) []field {
	return []field{
		{"account", &a.Scope.Account}, {"region", &a.Scope.Region}, {"name", &a.Name},
		{"key_id", &a.KeyID}, {"created_ms", asMillis(&a.Created)}, {"updated_ms", asMillis(&a.Updated)},
	}
})

var discardTable = describe(layout{name: "kms_discard", key: 3}, func(k *keys.Key) []field {
	return []field{
		{"account", &k.Scope.Account}, {"region", &k.Scope.Region}, {"id", &k.ID},
		{"origin", &k.Origin}, {"store_id", &k.StoreID}, {"backing_key_id", &k.Material.BackingKeyID},
	}
})

var (
	selectKey = keyTable.by("account, region, id", "")
	// Without the index, SQLite would scan all keys of the account, to avoid sorting by Region.
	selectRelated = keyTable.by("id, account", ` AND primary_region <> '' ORDER BY region`).using("kms_key_id")
	selectTagged  = keyTable.by("account, region", ` AND id > ? AND tags <> '[]' ORDER BY id LIMIT ?`)
	selectAlias   = aliasTable.by("account, region, name", "")
	selectAliases = aliasTable.by("account, region", ` AND name > ? ORDER BY name LIMIT ?`)
	// Without the index, SQLite would scan all aliases of the account.
	aliasesOfKey = aliasTable.by("account, region, key_id", ` AND name > ? ORDER BY name LIMIT ?`).using("kms_alias_key")
)

// unused is the condition that no KMS key has the material that a row of another table names. A row from the past must not erase it.
func unused(table string) string {
	return fmt.Sprintf(` AND NOT EXISTS (SELECT 1 FROM kms_key k
		WHERE k.store_id <> '' AND k.store_id = %s.store_id AND k.backing_key_id = %[1]s.backing_key_id)`, table)
}

const (
	// The conditions on deletion_ms and due_ms must match the conditions of the partial indexes.
	keysPendingDeletion = `SELECT count(*) FROM kms_key WHERE deletion_ms > 0`
	nextDeletions       = `SELECT account, min(deletion_ms) FROM kms_key INDEXED BY kms_key_deletion
		WHERE deletion_ms > 0 GROUP BY account`
	nextExpiries = `SELECT account, min(due_ms) FROM kms_key INDEXED BY kms_key_expiry
		WHERE due_ms > 0 AND deletion_ms = 0 AND origin = 'EXTERNAL' GROUP BY account`
	// SQLite begins the search in the index at the first condition.
	deletionsOf = `SELECT id, deletion_ms FROM kms_key INDEXED BY kms_key_deletion
		WHERE (deletion_ms, id) > (?, ?) AND deletion_ms > 0 AND deletion_ms <= ? AND account = ? AND region = ? ORDER BY deletion_ms, id LIMIT ?`
	expiriesOf = `SELECT id, due_ms FROM kms_key INDEXED BY kms_key_expiry
		WHERE (due_ms, id) > (?, ?) AND due_ms > 0 AND deletion_ms = 0 AND origin = 'EXTERNAL' AND state <> 'PendingReplicaDeletion'
		AND due_ms <= ? AND account = ? AND region = ? ORDER BY due_ms, id LIMIT ?`
	// Only IDs of multi-Region keys begin with "mrk-", which is before "mrk.".
	waitingPrimaries = `SELECT id, 0 FROM kms_key
		WHERE account = ? AND region = ? AND id > ? AND id < 'mrk.' AND state = 'PendingReplicaDeletion' ORDER BY id LIMIT ?`
	countAliases = `SELECT count(*) FROM kms_alias WHERE account = ? AND region = ? AND key_id = ?`
)

func (s *kmsStore) Key(ctx context.Context, scope arn.Scope, id string) (*keys.Key, error) {
	return selectKey.one(ctx, s.db.read, scope.Account, scope.Region, id)
}

func (s *kmsStore) Alias(ctx context.Context, scope arn.Scope, name string) (*keys.Alias, error) {
	return selectAlias.one(ctx, s.db.read, scope.Account, scope.Region, name)
}

func (s *kmsStore) Keys(ctx context.Context, scope arn.Scope, after string, limit int) ([]string, error) {
	return queryAll(ctx, s.db.read, scanValue[string],
		`SELECT id FROM kms_key WHERE account = ? AND region = ? AND id > ? ORDER BY id LIMIT ?`,
		scope.Account, scope.Region, after, limit)
}

func (s *kmsStore) NextScope(ctx context.Context, after arn.Scope) (next arn.Scope, err error) {
	err = s.db.read.QueryRowContext(ctx,
		`SELECT account, region FROM kms_key WHERE (account, region) > (?, ?) ORDER BY account, region LIMIT 1`,
		after.Account, after.Region).Scan(&next.Account, &next.Region)
	if errors.Is(err, sql.ErrNoRows) {
		return next, fault.ErrNotFound
	}
	return next, err
}

func (s *kmsStore) KeyRecords(ctx context.Context, scope arn.Scope, after string, limit int) ([]*keys.Key, error) {
	return keyTable.by("account, region", ` AND id > ? ORDER BY id LIMIT ?`).page(ctx, s.db.read, limit, scope.Account, scope.Region, after)
}

func (s *kmsStore) TaggedKeys(ctx context.Context, scope arn.Scope, after string, limit int) (tagged []keys.TaggedKey, _ error) {
	all, err := selectTagged.page(ctx, s.db.read, limit, scope.Account, scope.Region, after)
	for _, k := range all {
		tagged = append(tagged, keys.TaggedKey{ID: k.ID, Tags: k.Tags})
	}
	return tagged, err
}

func (s *kmsStore) Aliases(ctx context.Context, scope arn.Scope, keyID, after string, limit int) ([]keys.Alias, error) {
	if keyID == "" {
		return byValue(selectAliases.page(ctx, s.db.read, limit, scope.Account, scope.Region, after))
	}
	return byValue(aliasesOfKey.all(ctx, s.db.read, scope.Account, scope.Region, keyID, after, limit)) // a Deny may name any of them
}

func (s *kmsStore) AliasesOfKeys(ctx context.Context, scope arn.Scope, first, last string) ([]*keys.Alias, error) {
	inRange := aliasTable.by("account, region", ` AND key_id BETWEEN ? AND ? ORDER BY key_id, name`)
	return inRange.using("kms_alias_key").all(ctx, s.db.read, scope.Account, scope.Region, first, last)
}

func (s *kmsStore) Find(ctx context.Context, region, id string) (*keys.Key, error) {
	return keyTable.by("id, region", "").one(ctx, s.db.read, id, region)
}

func (s *kmsStore) Related(ctx context.Context, account, id string) ([]*keys.Key, error) {
	return selectRelated.all(ctx, s.db.read, id, account)
}

func (s *kmsStore) WithID(ctx context.Context, id string) ([]*keys.Key, error) {
	return keyTable.by("id", ` ORDER BY account, region`).all(ctx, s.db.read, id)
}

func (s *kmsStore) Due(ctx context.Context, now time.Time, limit int) ([]*keys.Key, error) {
	const due = ` AND due_ms > 0 AND due_ms <= ? AND NOT (deletion_ms > 0 AND account IN (` + holdingAccounts + `))
		ORDER BY due_ms LIMIT ?`
	return keyTable.by("", due).page(ctx, s.db.read, limit, millis(now), millis(now.Add(-identity.ReopeningHold)))
}

// Condition implements keys.Store.
func (s *kmsStore) Condition(ctx context.Context) (c keys.Condition, err error) {
	err = s.db.read.QueryRowContext(ctx, `SELECT coalesce(sum(keys), 0) FROM kms_key_count`).Scan(&c.Keys)
	if err == nil {
		err = s.db.read.QueryRowContext(ctx, keysPendingDeletion).Scan(&c.PendingDeletion)
	}
	return c, err
}

// NextEndings implements keys.Store. Rotations and transient states of imported material are due
// only for a moment, so that other due times are expiries.
func (s *kmsStore) NextEndings(ctx context.Context) (next keys.NextEndings, err error) {
	if next.Deletions, err = s.datesByAccount(ctx, nextDeletions); err == nil {
		next.Expiries, err = s.datesByAccount(ctx, nextExpiries)
	}
	return next, err
}

func (s *kmsStore) datesByAccount(ctx context.Context, query string) (map[string]time.Time, error) {
	dates := make(map[string]time.Time)

	_, err := queryAll(ctx, s.db.read, func(row scanner) (account string, err error) {
		var date time.Time
		if err = row.Scan(&account, asMillis(&date)); err == nil {
			dates[account] = date
		}
		return account, err
	}, query)
	return dates, err
}

// Expiring implements keys.Store.
func (s *kmsStore) Expiring(ctx context.Context, before time.Time, limit int) ([]*keys.Key, error) {
	const expiring = ` AND due_ms > 0 AND deletion_ms = 0 AND origin = 'EXTERNAL' AND due_ms <= ? ORDER BY due_ms LIMIT ?`
	return keyTable.by("", expiring).page(ctx, s.db.read, limit, millis(before))
}

// Ending implements keys.Store.
func (s *kmsStore) Ending(ctx context.Context, scope arn.Scope, after *keys.Ending, before time.Time, limit int) (all []keys.Ending, err error) {
	read := func(query string, args ...any) error {
		rows, err := s.db.read.QueryContext(ctx, query, args...)
		found, err := collect(rows, err, func(row scanner) (one keys.Ending, err error) {
			err = row.Scan(&one.KeyID, asMillis(&one.At))
			return one, err
		})
		all = append(all, found...)
		return err
	}
	begin := keys.Ending{KeyID: "mrk-"} // of the primary keys
	if after == nil || !after.At.IsZero() {
		last := keys.Ending{}
		if after != nil {
			last = *after
		}
		for _, query := range []string{deletionsOf, expiriesOf} {
			if err := read(query, millis(last.At), last.KeyID, millis(before), scope.Account, scope.Region, limit); err != nil {
				return nil, err
			}
		}
		slices.SortFunc(all, keys.Ending.Compare)
	} else {
		begin = *after
	}
	if len(all) >= limit {
		return all[:limit], nil
	}
	err = read(waitingPrimaries, scope.Account, scope.Region, begin.KeyID, limit-len(all))
	return all, err
}

func (s *kmsStore) Change(ctx context.Context, event *audit.Event, fn func(keys.Tx) error) error {
	return s.db.change(ctx, event, func(t transaction) error { return fn(kmsTx{t}) })
}

// kmsTx implements keys.Tx.
type kmsTx struct{ transaction }

func (t kmsTx) Key(scope arn.Scope, id string) (*keys.Key, error) {
	return selectKey.one(t.ctx, t, scope.Account, scope.Region, id)
}

func (t kmsTx) Related(account, id string) ([]*keys.Key, error) {
	return selectRelated.all(t.ctx, t, id, account)
}

func (t kmsTx) Alias(scope arn.Scope, name string) (*keys.Alias, error) {
	return selectAlias.one(t.ctx, t, scope.Account, scope.Region, name)
}

func (t kmsTx) CountAliases(scope arn.Scope, keyID string) (n int, err error) {
	err = t.tx.QueryRowContext(t.ctx, countAliases, scope.Account, scope.Region, keyID).Scan(&n)
	return n, err
}

func (t kmsTx) CountKeys(scope arn.Scope) (int, error) { return countKeys(t.ctx, t.tx, scope) }

// CountKeys implements keys.Store.
func (s *kmsStore) CountKeys(ctx context.Context, scope arn.Scope) (int, error) {
	return countKeys(ctx, s.db.read, scope)
}

func countKeys(ctx context.Context, q queryer, scope arn.Scope) (n int, err error) {
	err = q.QueryRowContext(ctx,
		`SELECT coalesce(max(keys), 0) FROM kms_key_count WHERE account = ? AND region = ?`, scope.Account, scope.Region).Scan(&n)
	return n, err
}

func (t kmsTx) InsertKey(k *keys.Key) error {
	if k.InExternalStore() {
		if err := t.requireStore(k.StoreID); err != nil {
			return err
		}
	} else if k.InCluster() {
		if err := t.claimBackingKey(k.Material.BackingKeyID); err != nil {
			return err
		}
	}
	if err := keyTable.insert(t.transaction, k); err != nil || k.Managed { // AWS managed keys do not count against the quota, and are never deleted
		return err
	}
	return t.exec(`INSERT INTO kms_key_count (account, region, keys) VALUES (?, ?, 1)
		ON CONFLICT (account, region) DO UPDATE SET keys = kms_key_count.keys + 1`, k.Scope.Account, k.Scope.Region)
}

func (t kmsTx) UpdateKey(k *keys.Key) error { return keyTable.update(t.transaction, k, &k.Version) }

func (t kmsTx) DeleteKey(k *keys.Key) error {
	err := t.swap(`DELETE FROM kms_key WHERE account = ? AND region = ? AND id = ? AND version = ?`,
		k.Scope.Account, k.Scope.Region, k.ID, k.Version)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE kms_key_count SET keys = keys - 1 WHERE account = ? AND region = ?`, k.Scope.Account, k.Scope.Region)
}

func (t kmsTx) InsertAlias(a *keys.Alias) error { return aliasTable.insert(t.transaction, a) }

func (t kmsTx) UpdateAlias(a *keys.Alias) error {
	return aliasTable.write(t.transaction, a, fault.ErrNotFound, aliasTable.updateSQL)
}

func (t kmsTx) DeleteAlias(scope arn.Scope, name string) error {
	return t.modify(`DELETE FROM kms_alias WHERE account = ? AND region = ? AND name = ?`,
		scope.Account, scope.Region, name)
}

// InsertDiscard replaces a forged row, which would otherwise hold up the key's deletion.
func (t kmsTx) InsertDiscard(k *keys.Key) error {
	_, err := discardTable.by("account, region, id", "").one(t.ctx, t, k.Scope.Account, k.Scope.Region, k.ID)
	if errors.Is(err, fault.ErrNoProof) {
		return discardTable.put(t.transaction, k)
	}
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	return discardTable.insert(t.transaction, k)
}

func (t kmsTx) DeleteDiscard(scope arn.Scope, id string) error {
	return t.modify(`DELETE FROM kms_discard WHERE account = ? AND region = ? AND id = ?`,
		scope.Account, scope.Region, id)
}
