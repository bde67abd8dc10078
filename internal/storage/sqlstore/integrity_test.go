package sqlstore_test

import (
	"errors"
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlstore"
)

func errorOf[T any](_ T, err error) error { return err }

func TestCorruptedRecordsAreNotAbsent(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t).rotate()
	p.exec(`UPDATE cluster SET id = 'other'; UPDATE backup SET version = 9; UPDATE key_store SET version = 9`)

	for method, err := range map[string]error{
		"Cluster":      errorOf(p.CloudHSM().Cluster(ctx, scope, "c")),
		"Clusters":     errorOf(p.CloudHSM().Clusters(ctx, scope)),
		"AllClusters":  errorOf(p.CloudHSM().AllClusters(ctx)),
		"Backups":      errorOf(p.CloudHSM().Backups(ctx, scope)),
		"AllBackups":   errorOf(p.CloudHSM().AllBackups(ctx)),
		"KmsKeys":      errorOf(p.CloudHSM().KmsKeys(ctx)),
		"KeyStores":    errorOf(p.KeyStores().KeyStores(ctx, scope)),
		"AllKeyStores": errorOf(p.KeyStores().AllKeyStores(ctx)),
	} {
		if len(fault.Corrupted(err)) != 1 || errors.Is(err, fault.ErrNotFound) {
			t.Errorf("%s returned %v, want one corrupted record", method, err)
		}
	}
}

func TestCorruptedReferenceErasesNothing(t *testing.T) {
	t.Parallel()
	for _, edit := range []string{
		`backing_key_id = 'other'`,
		`store_id = 'other'`,
		`store_id = '', backing_key_id = '', origin = 'AWS_KMS'`,
	} {
		ctx := t.Context()
		p := startProving(t).rotate()

		// Both requests to erase the key material have valid tags, like replayed rows.
		key := &keys.Key{Scope: scope, ID: "h", Origin: "AWS_CLOUDHSM", StoreID: "s"}
		key.Material.BackingKeyID = "b"
		must.Do(t, p.KMS().Change(ctx, nil, func(tx keys.Tx) error {
			return errors.Join(tx.InsertKey(key), tx.InsertDiscard(key))
		}))
		must.Do(t, p.KeyStores().Change(ctx, nil, func(tx keystore.Tx) error {
			return tx.InsertUnclaimed(keystore.UnclaimedKey{StoreID: "s", BackingKeyID: "b", Abandoned: true})
		}))

		p.exec(`UPDATE kms_key SET policy = 'edited' WHERE id = 'k'`)
		if all := must.Get(p.KMS().Discards(ctx, 9)); len(all) != 1 || all[0].ID != "d" {
			t.Errorf("with a corrupted key in the standard key store, the discards are %v", all)
		}

		p.exec(`UPDATE kms_key SET ` + edit + ` WHERE id = 'h'`)
		if all, err := p.KMS().Discards(ctx, 9); len(all) > 0 || !errors.Is(err, fault.ErrNoProof) {
			t.Errorf("after %s, Discards returned %v, %v", edit, all, err)
		}
		if all, err := p.KeyStores().UnclaimedKeys(ctx, "s"); len(all) > 0 || !errors.Is(err, fault.ErrNoProof) {
			t.Errorf("after %s, UnclaimedKeys returned %v, %v", edit, all, err)
		}
	}
}

func TestWritesOfAnOldNodeAreRebuilt(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t).rotate()

	for _, name := range []string{"disk space", "cloudhsm/progress/host-1", "trial round"} {
		p.exec(`INSERT INTO setting (name, value) VALUES ($1, x'31')`, name)
		if bad := p.badRows(); bad != nil {
			t.Errorf("the operator is asked to repair %v", bad)
		}
		if value, err := p.InitSetting(ctx, name, []byte("rebuilt")); string(value) != "rebuilt" {
			t.Errorf("%s is %q, %v", name, value, err)
		}
	}
}

func TestCorruptedRotationDoesNotBlameTheRootKey(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t).rotate()
	outdated := must.Get(rootkey.Unseal(p.content, testSeal))
	p.rotate()

	for _, value := range []string{
		`json_set(CAST(value AS TEXT), '$.current.fingerprint', '00')`,
		`json_set(CAST(value AS TEXT), '$.current.number', 7)`,
		`'{'`,
	} {
		p.exec(`UPDATE setting SET value = CAST(`+value+` AS BLOB) WHERE name = $1`, sqlstore.RotationSetting)
		must.Do(t, p.UseRootKey(ctx, p.root))
		if r := must.Get(p.Rotation(ctx)); r.Current != p.root.Newest() {
			t.Errorf("after %s, the current secret is %v", value, r.Current)
		}
	}

	must.Do(t, p.FinishRotation(ctx, nil, p.root.Newest()))
	if err := p.UseRootKey(ctx, outdated); !errors.Is(err, rootkey.ErrLacksSecret) {
		t.Errorf("using an outdated root key: %v", err)
	}
}

func TestCheckRowsWithoutTagColumns(t *testing.T) {
	t.Parallel()
	p := startProving(t).rotate()
	p.exec(`DROP INDEX cluster_copy_without_manifest`)
	for _, table := range p.ProvedTables() {
		p.exec(`ALTER TABLE ` + table + ` DROP COLUMN proof`)
	}
	p.exec(`DELETE FROM goose_db_version WHERE version_id > 42`)

	if err := p.CheckRows(t.Context(), func(sqlstore.BadRow) {}); !sqlstore.LacksColumn(err) {
		t.Errorf("the missing migration was not recognized: %v", err)
	}
}

func TestUndecodableRows(t *testing.T) {
	t.Parallel()
	for table, edit := range map[string]string{
		"backup":               `body = 'z'`,
		"cluster":              `body = 'z'`,
		"iam_entity":           `tags = 'z'`,
		"iam_instance_profile": `tags = 'z'`,
		"iam_policy":           `versions = 'z'`,
		"iam_provider":         `clients = '7'`,
		"key_store":            `proxy = 'z'`,
		"kms_grant":            `terms = 'z'`,
		"kms_key":              `details = 'z'`,
		"kms_test_ciphertext":  `ciphertext = 'z'`,
		"org_policy":           `tags = 'z'`,
		"org_target":           `scps = 'z'`,
		"session":              `facts = 'z'`,
		"setting":              `value = x'7a' WHERE name = 'clock.offset'`,
		"sign_in":              `holder = 'z'`,
	} {
		t.Run(table, func(t *testing.T) {
			ctx := t.Context()
			p := startProving(t)
			p.exec(`UPDATE ` + table + ` SET ` + edit)
			p.rotate() // gives the row a valid tag

			reported := false
			p.OnRefusal(func(sqlstore.RowName) { reported = true })
			if p.readers(ctx)[table]() || !reported {
				t.Error("reads do not treat the row as corrupted")
			}

			bad := p.badRows()
			if len(bad) != 1 || bad[0].Table != table || !bad[0].Undecodable {
				t.Fatalf("the bad rows are %+v", bad)
			}
			if err := p.AcceptRows(ctx, nil, bad, time.Now()); err == nil {
				t.Error("the row was accepted")
			}

			must.Do(t, p.RemoveRows(ctx, nil, bad))
			if bad := p.badRows(); bad != nil {
				t.Errorf("after the removal, the bad rows are %+v", bad)
			}
		})
	}
}
