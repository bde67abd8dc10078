package sqlstore

import (
	"context"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/services/keystore"
)

// KeyStores returns the store of custom key stores.
func (db *DB) KeyStores() keystore.Store { return keyStores{db} }

type keyStores struct{ db *DB }

// keyStoreTable needs no proof of the password, which is sealed for its store. So UpdateCustomKeyStore can replace a damaged one.
var keyStoreTable = describe(
	layout{name: "key_store", key: 3, exempt: []string{"password"}, sealed: []string{"password", "candidate", "client"}, material: true},
	func(r *keystore.Record) []field {
		return []field{
			{"account", &r.Scope.Account}, {"region", &r.Scope.Region}, {"id", &r.ID}, {"version", &r.Version}, {"name", &r.Name},
			{"created_ms", asMillis(&r.Created)}, {"cluster_id", &r.ClusterID}, {"cluster_certificate", &r.ClusterCertificate},
			{"trust_anchor", &r.TrustAnchor}, {"state", &r.State}, {"error_code", &r.ErrorCode}, {"last_error_code", &r.LastErrorCode},
			{"attempt", &r.Attempt}, {"password", &r.Password}, {"candidate", &r.Candidate}, {"client", &r.Client}, {"guesses", &r.Guesses},
			{"password_version", &r.PasswordVersion}, {"proxy", asJSON(&r.Proxy)},
		}
	})

var (
	selectKeyStore = keyStoreTable.by("account, region, id", "")
	listKeyStores  = keyStoreTable.by("account, region", ` ORDER BY created_ms, id`)
)

const (
	deleteKeyStore  = `DELETE FROM key_store WHERE account = ? AND region = ? AND id = ? AND version = ?`
	keyStoreHasKeys = `SELECT EXISTS (SELECT 1 FROM kms_key INDEXED BY kms_key_store WHERE store_id = ? AND store_id <> '' AND account = ? AND region = ?)`
)

func (s keyStores) KeyStore(ctx context.Context, scope arn.Scope, id string) (*keystore.Record, error) {
	return selectKeyStore.one(ctx, s.db.read, scope.Account, scope.Region, id)
}

func (s keyStores) KeyStores(ctx context.Context, scope arn.Scope) ([]*keystore.Record, error) {
	return listKeyStores.all(ctx, s.db.read, scope.Account, scope.Region)
}

func (s keyStores) AllKeyStores(ctx context.Context) ([]*keystore.Record, error) {
	return keyStoreTable.by("", ` ORDER BY created_ms, id`).all(ctx, s.db.read)
}

func (s keyStores) UsesExternalKey(ctx context.Context, storeID, xksKeyID string) (used bool, err error) {
	err = s.db.read.QueryRowContext(ctx,
		`SELECT EXISTS (SELECT 1 FROM kms_key WHERE store_id = ? AND backing_key_id = ? AND origin = 'EXTERNAL_KEY_STORE')`, storeID, xksKeyID).Scan(&used)
	return used, err
}

func (s keyStores) Change(ctx context.Context, event *audit.Event, fn func(keystore.Tx) error) error {
	return s.db.change(ctx, event, func(t transaction) error { return fn(keyStoreTx{t}) })
}

// keyStoreTx implements keystore.Tx.
type keyStoreTx struct{ transaction }

// changed reports a change of a key store to consoles and other nodes. They ignore unclaimed keys, which each CreateKey in a store records.
func (t keyStoreTx) changed() error { return t.Replaces(Uncached, KeyStoreStore) }

func (t keyStoreTx) KeyStore(scope arn.Scope, id string) (*keystore.Record, error) {
	return selectKeyStore.one(t.ctx, t, scope.Account, scope.Region, id)
}

func (t keyStoreTx) KeyStores(scope arn.Scope) ([]*keystore.Record, error) {
	return listKeyStores.all(t.ctx, t, scope.Account, scope.Region) // no two stores may have one cluster
}

func (t keyStoreTx) Insert(r *keystore.Record) error {
	first := *r
	first.Version = 1
	if err := keyStoreTable.insert(t.transaction, &first); err != nil {
		return err
	}
	r.Version = 1
	return t.changed()
}

func (t keyStoreTx) Update(r *keystore.Record) error {
	if err := keyStoreTable.update(t.transaction, r, &r.Version); err != nil {
		return err
	}
	return t.changed()
}

func (t keyStoreTx) Delete(r *keystore.Record) error {
	if err := t.swap(deleteKeyStore, r.Scope.Account, r.Scope.Region, r.ID, r.Version); err != nil {
		return err
	}
	if err := t.DeleteLoginGuard(r.ID); err != nil {
		return err
	}
	if err := t.exec(`DELETE FROM unclaimed_backing_key WHERE store_id = ?`, r.ID); err != nil {
		return err
	}
	return t.changed()
}

// withoutKeyStore selects the keys that need a key store, but whose rows match none.
const withoutKeyStore = ` AND backing_key_id <> '' AND NOT EXISTS (SELECT 1 FROM key_store s
	WHERE s.id = kms_key.store_id AND s.account = kms_key.account AND s.region = kms_key.region)`

func (t keyStoreTx) HasKeys(scope arn.Scope, id string) (bool, error) {
	var has bool
	err := t.tx.QueryRowContext(t.ctx, keyStoreHasKeys, id, scope.Account, scope.Region).Scan(&has)
	if err == nil && !has {
		err = t.tx.QueryRowContext(t.ctx, `SELECT EXISTS (SELECT 1 FROM unclaimed_backing_key WHERE store_id = ? AND abandoned = 0)`, id).Scan(&has)
	}
	if err == nil && !has { // a key's store_id or scope may be corrupted
		_, err = keyTable.by("", withoutKeyStore).all(t.ctx, t)
	}
	return has, err
}

// requireStore returns fault.ErrNotFound if a key store does not exist.
func (t transaction) requireStore(id string) error {
	return asNotFound(t.tx.QueryRowContext(t.ctx, `SELECT id FROM key_store WHERE id = ?`, id).Scan(&id))
}
