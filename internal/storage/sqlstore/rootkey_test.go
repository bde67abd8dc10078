package sqlstore_test

import (
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"testing"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/sqlstore"
)

// unsealed are the binary columns that a rotation of the root key leaves alone.
var unsealed = []string{
	"audit_batch.events", "key_store.cluster_certificate", "refusal.explanation", "session.token_hash", "sign_in.person",
	"trail_segment.data", "trail_segment.ids", "trail_segment.parts",
	"backup_part.data", // HSMs encrypt it under the shares in a sealed setting
}

// TestEveryColumnIsClassified fails if a binary column is added without a decision whether the root key protects it.
func TestEveryColumnIsClassified(t *testing.T) {
	t.Parallel()
	err := sqlite.Read(sqlitetest.Create(t, t.TempDir()), func(db *sql.DB) error {
		rows, err := db.QueryContext(t.Context(), `SELECT t.name || '.' || c.name FROM pragma_table_list t, pragma_table_xinfo(t.name) c
			WHERE t.type = 'table' AND c.type = 'BLOB' AND c.name <> 'proof'`)
		if err != nil {
			return err
		}
		for rows.Next() {
			var column string
			if err := rows.Scan(&column); err != nil {
				return err
			}
			if slices.Contains(unsealed, column) == sqlstore.IsSealedColumn(column) {
				t.Errorf("%s must be either sealed in its layout or in unsealed", column)
			}
		}
		return rows.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// rotating is a database with two sealed settings, whose process has read a second secret of the root key.
type rotating struct {
	*sqlstore.DB
	t      *testing.T
	root   *rootkey.Ring
	old    *rootkey.Ring // has only the first secret
	secret rootkey.SecretID
}

func startRotating(t *testing.T) rotating {
	t.Helper()
	r := rotating{t: t}
	dir := t.TempDir()
	const path = "testdata/root-0.5.0.json"
	root, err := rootkey.Open(path, testSeal)
	r.check(err)
	r.old, err = rootkey.Open(path, testSeal)
	r.check(err)
	db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, dir), sqlite.Options{})
	r.check(err)
	t.Cleanup(func() { r.check(db.Close()) })
	r.DB = db.DB
	r.check(db.UseRootKey(t.Context(), root))
	r.check(db.PutSetting(t.Context(), "key store a", []byte("sealed")))
	r.check(db.PutSetting(t.Context(), "key store b", []byte("sealed")))

	content, err := rootkey.Read(path)
	r.check(err)
	seals, err := root.Reopen(content)
	r.check(err)
	r.check(seals.Rotate())
	content, err = seals.Content()
	r.check(err)
	_, err = root.Reopen(content)
	r.check(err)
	r.root, r.secret = root, root.Newest()
	return r
}

func (r rotating) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// oldKeyOpens reports whether the first secret is enough for a setting.
func (r rotating) oldKeyOpens(name string) bool {
	var stored []byte
	r.check(r.Change(r.t.Context(), nil, func(tx *sql.Tx) error {
		return tx.QueryRowContext(r.t.Context(), `SELECT value FROM setting WHERE name = ?`, name).Scan(&stored)
	}))
	_, err := r.old.Uncover(stored)
	return err == nil
}

// TestRotationCoversSettingsOfReleases spells out the names under which released versions store secrets.
func TestRotationCoversSettingsOfReleases(t *testing.T) {
	t.Parallel()
	r := startRotating(t)
	names := []string{
		"administrator access key", "cloudhsm/authority", "cloudhsm/manufacturer share", "endpoint acme", "endpoint authority", "example store",
		"key store payments", "trail retired keys", "trail signing key",
	}
	for _, name := range names {
		r.check(r.PutSetting(t.Context(), name, []byte("sealed")))
	}
	r.check(r.BeginRotation(t.Context(), r.secret, nil, nil))
	r.check(r.FinishRotation(t.Context(), nil, r.secret))
	for _, name := range names {
		if value, err := r.Setting(t.Context(), name); string(value) != "sealed" || r.oldKeyOpens(name) {
			t.Errorf("%s is %q, %v; the old root key opens it: %v", name, value, err, r.oldKeyOpens(name))
		}
	}
}

// TestFailoverLosesTheSecret goes on with a rotation in a database that lacks its first steps. Values under that secret would be lost for good.
func TestFailoverLosesTheSecret(t *testing.T) {
	t.Parallel()
	r := startRotating(t)
	r.check(r.PutSetting(t.Context(), "root key", []byte("one secret")))
	if err := r.BeginRotation(t.Context(), r.secret, map[string][]byte{"root key": []byte("two secrets")}, nil); !errors.Is(err, fault.ErrConflict) {
		t.Errorf("beginning without the secret: %v", err)
	}
	if err := r.FinishRotation(t.Context(), nil, r.secret); err == nil {
		t.Error("a rotation has finished that never began")
	}
	if now, err := r.Rotation(t.Context()); err != nil || now != (sqlstore.Rotation{Current: rootkey.FirstSecret, Finished: 1}) {
		t.Errorf("the progress is %+v, %v", now, err)
	}
	if !r.oldKeyOpens("key store a") {
		t.Error("the stored root key no longer opens a value")
	}
}

// TestFailoverLosesACover takes back a change that the rotation has passed.
func TestFailoverLosesACover(t *testing.T) {
	t.Parallel()
	r := startRotating(t)
	r.check(r.Change(t.Context(), nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(t.Context(), `CREATE TRIGGER failover AFTER UPDATE ON setting WHEN NEW.name = 'key store b'
			BEGIN UPDATE setting SET value = OLD.value WHERE name = 'key store a'; END`)
		return err
	}))
	r.check(r.BeginRotation(t.Context(), r.secret, nil, nil))
	r.check(r.FinishRotation(t.Context(), nil, r.secret))
	if r.oldKeyOpens("key store a") || r.oldKeyOpens("key store b") {
		t.Error("the old root key opens a value after the rotation")
	}
}

// TestFailoverBeforeTheEnd takes back all covers after the rotation has checked them. If it finished, it would refuse genuine values.
func TestFailoverBeforeTheEnd(t *testing.T) {
	t.Parallel()
	r, ctx := startRotating(t), t.Context()
	r.check(r.BeginRotation(ctx, r.secret, nil, nil))
	r.check(r.Change(ctx, nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `CREATE TABLE standby AS SELECT * FROM setting WHERE name <> 'root key rotation';
			CREATE TRIGGER failover AFTER UPDATE ON setting WHEN NEW.name = 'root key rotation'
			BEGIN DELETE FROM setting WHERE name <> NEW.name; INSERT INTO setting SELECT * FROM standby; END`)
		return err
	}))
	if err := r.FinishRotation(ctx, nil, r.secret); !errors.Is(err, fault.ErrConflict) {
		t.Errorf("finishing without the covers: %v", err)
	}
	if _, err := r.Setting(ctx, "key store a"); err != nil {
		t.Error(err)
	}
}

// TestOlderValuesAreRefused stores values under the first secret after a rotation. e2e/rotation does that with credentials and a key's material.
func TestOlderValuesAreRefused(t *testing.T) {
	t.Parallel()
	r, ctx := startRotating(t), t.Context()
	sealed, err := r.old.Seal("p", []byte("text"))
	r.check(err)
	r.check(r.BeginRotation(ctx, r.secret, nil, nil))
	r.check(r.FinishRotation(ctx, nil, r.secret))
	// A slow process may have sealed or read these values before the rotation.
	key := &keys.Key{ID: "k", Others: []keys.MaterialRecord{{ID: "m", Wrapped: sealed}}}
	r.check(r.KMS().Change(ctx, nil, func(tx keys.Tx) error { return tx.InsertKey(key) }))
	r.check(r.KeyStores().Change(ctx, nil, func(tx keystore.Tx) error {
		return tx.Insert(&keystore.Record{ID: "s", Password: sealed, Candidate: sealed, Client: sealed})
	}))
	r.check(r.CloudHSM().Change(ctx, nil, func(tx cloudhsm.Tx) error { return tx.PutManifest("b", sealed) }))
	r.check(r.PutSetting(ctx, "key store a", sealed))
	open := func(want error) {
		t.Helper()
		key, err := r.KMS().Key(ctx, key.Scope, "k")
		r.check(err)
		store, err := r.KeyStores().KeyStore(ctx, key.Scope, "s")
		r.check(err)
		manifest, err := r.CloudHSM().Manifest(ctx, "b")
		r.check(err)
		for n, value := range [][]byte{key.Others[0].Wrapped, store.Password, store.Candidate, store.Client, manifest} {
			if _, err := r.root.Open("p", value); !errors.Is(err, want) {
				t.Errorf("value %d: %v, want %v", n, err, want)
			}
		}
		if _, err := r.Setting(ctx, "key store a"); !errors.Is(err, want) {
			t.Errorf("the setting: %v, want %v", err, want)
		}
	}
	open(nil)
	r.check(r.Change(ctx, nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, fmt.Sprintf(`UPDATE kms_key SET details = '{"others":[{"wrapped":"%s"}]}';
			UPDATE key_store SET password = x'%x', candidate = x'%[2]x', client = x'%[2]x'; UPDATE cluster_copy SET manifest = x'%[2]x';
			UPDATE setting SET value = x'%[2]x' WHERE name = 'key store a'`, base64.StdEncoding.EncodeToString(sealed), sealed))
		return err
	}))
	open(rootkey.ErrOlderSecret)
}
