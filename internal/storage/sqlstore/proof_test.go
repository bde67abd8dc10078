package sqlstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/identity"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/sqlstore"
)

// unprovedTables and unprovedColumns say why a forged value there permits, directs and destroys nothing.
var (
	unprovedTables = map[string]string{
		"audit_batch audit_packed trail_file trail_minute trail_segment trail_term kms_key_use refusal": "events, which signed digests protect later",
		"kms_last_usage kms_usage_tracking":                          "last uses",
		"kms_key_count kms_grant_count iam_list_length change_count": "counters",
		"iam_list":          "each listed entity is asked",
		"iam_role_deletion": "only says that a deletion has succeeded",
		"backup_part":       "its backup has the hash",
		"vpc subnet security_group network_acl network_interface": "networks can only cut key stores off",
		"lease change_log server_run node_batch hsm_host":         "coordination of nodes, which can only stop or delay them",
		"remains goose_db_version sqlite_sequence":                "the database's housekeeping",
		"hsm_call hsm_report node":                                "messages, which e2e/records forges",
	}
	unprovedColumns = map[string]string{
		"access_key.used_ms access_key.used_service access_key.used_region": "last uses",
		"kms_key.due_ms":        "due work checks the proved dates",
		"kms_discard.seq":       "only an order",
		"session.xid":           "only finds new sessions",
		"key_store.password":    "sealed for its store",
		"cluster_copy.manifest": "sealed, with the hash of its backup",
		"iam_entity.name_key iam_policy.name_key iam_instance_profile.name_key iam_provider.url_key": "queries compare the name itself",
	}
)

func isListed(reasons map[string]string, name string) bool {
	for names := range reasons {
		if slices.Contains(strings.Fields(names), name) {
			return true
		}
	}
	return false
}

// proving is a database of 0.5.0 with a row in each table, and the connection of an intruder, who has no seal.
type proving struct {
	*sqlstore.DB
	t       *testing.T
	sql     *sql.DB
	root    *rootkey.Ring
	content []byte // of the root key
}

var (
	scope    = arn.Scope{Account: "a", Region: "r"}
	testSeal = must.Get(rootkey.KeyOfFile(secret.FromString("the seal of a root key for tests")))
)

func startProving(t *testing.T) *proving {
	path := sqlitetest.Create(t, t.TempDir())
	db := must.Get(sqlite.Open(t.Context(), path, sqlite.Options{}))
	t.Cleanup(func() { must.Do(t, db.Close()) })
	return newProving(t, db.DB, must.Get(sql.Open("sqlite", sqlite.URI(path, "_pragma=busy_timeout(10000)&_pragma=ignore_check_constraints(1)"))))
}

func newProving(t *testing.T, db *sqlstore.DB, plain *sql.DB) *proving {
	t.Cleanup(func() { must.Do(t, plain.Close()) })
	p := &proving{DB: db, t: t, sql: plain, content: must.Get(os.ReadFile("testdata/root-0.5.0.json"))}
	p.root = must.Get(rootkey.Unseal(p.content, testSeal))
	must.Do(t, db.UseRootKey(t.Context(), p.root))
	p.fill(t.Context())
	return p
}

func (p *proving) fill(ctx context.Context) {
	sealed := []byte("sealed")
	must.Do(p.t, p.PutSetting(ctx, "clock.offset", []byte("1h")))
	must.Do(p.t, p.Identity().Change(ctx, nil, func(tx identity.Tx) error {
		return errors.Join(tx.InsertAccount(&identity.Account{ID: "a"}), tx.SetAlias("a", "alias"),
			tx.InsertEntity(&identity.Entity{Account: "a", Kind: identity.Group, Name: "Admins", ID: "e"}),
			tx.InsertPolicy(&identity.ManagedPolicy{Account: "a", Name: "p", ID: "p"}),
			tx.InsertProvider(&identity.Provider{Account: "a", URL: "u", Confined: true, SealedSecret: sealed}),
			tx.InsertInstanceProfile(&identity.InstanceProfile{Account: "a", Name: "i", ID: "i"}),
			tx.PutControlPolicy(&identity.ControlPolicy{ID: "p"}), tx.PutTarget(identity.NewTarget("a")),
			tx.InsertAccessKey(&identity.AccessKey{AccessKeyID: "k", Account: "a", Status: identity.Active, SealedSecret: sealed}),
			tx.InsertSession(&identity.Session{AccessKeyID: "s", SealedSecret: sealed}), tx.PutSignIn(&identity.SignIn{ID: "s", Sealed: sealed}),
			tx.PutRevocation(&identity.Revocation{Account: "a", Name: "n"}))
	}))
	must.Do(p.t, p.KMS().Change(ctx, nil, func(tx keys.Tx) error {
		return errors.Join(tx.InsertKey(&keys.Key{Scope: scope, ID: "k", Material: keys.MaterialRecord{Wrapped: sealed}, Others: []keys.MaterialRecord{{Wrapped: sealed}}}),
			tx.InsertAlias(&keys.Alias{Scope: scope, Name: "alias/a", KeyID: "k", Created: time.UnixMilli(1)}),
			tx.InsertGrant(&keys.Grant{Scope: scope, KeyID: "k", ID: "g"}), tx.InsertDiscard(&keys.Key{Scope: scope, ID: "d", StoreID: "s"}))
	}))
	must.Do(p.t, p.KeyStores().Change(ctx, nil, func(tx keystore.Tx) error {
		return errors.Join(tx.Insert(&keystore.Record{Scope: scope, ID: "s", Password: sealed, Client: sealed}),
			tx.InsertUnclaimed(keystore.UnclaimedKey{StoreID: "s", BackingKeyID: "b"}),
			tx.AddTestCiphertext(keystore.ExternalKey{Scope: scope, KeyID: "k"}, xks.Ciphertext{}))
	}))
	must.Do(p.t, p.CloudHSM().Change(ctx, nil, func(tx cloudhsm.Tx) error {
		return errors.Join(tx.Insert(&cloudhsm.Cluster{Scope: scope, ID: "c"}), tx.InsertBackup(&cloudhsm.Backup{Scope: scope, ID: "b", Serial: 1}), tx.PutManifest("b", sealed))
	}))
	if slices.Contains(p.ProvedTables(), "hsm_place") {
		must.Do(p.t, p.PutPlace(ctx, hosts.Place{HsmID: "h", Host: "m"}))
	}
}

// round changes the root key, and renews all rows.
func (p *proving) round(change func(*rootkey.Seals) error) {
	seals := must.Get(p.root.Reopen(p.content))
	must.Do(p.t, change(seals))
	p.content = must.Get(seals.Content())
	to := must.Get(p.root.Reopen(p.content)).Newest()
	must.Do(p.t, p.BeginRotation(p.t.Context(), to, nil, nil))
	must.Do(p.t, p.FinishRotation(p.t.Context(), nil, to))
}

// rotate adopts the rows the first time.
func (p *proving) rotate() *proving {
	p.round((*rootkey.Seals).Adopt)
	p.round((*rootkey.Seals).BeginSecondRound)
	return p
}

func (p *proving) exec(statement string, args ...any) {
	p.t.Helper()
	if _, err := p.sql.ExecContext(p.t.Context(), statement, args...); err != nil {
		p.t.Fatalf("%s: %v", statement, err)
	}
}

func (p *proving) badRows() (all []sqlstore.BadRow) {
	must.Do(p.t, p.CheckRows(p.t.Context(), func(b sqlstore.BadRow) { all = append(all, b) }))
	return all
}

func (p *proving) texts(query string) (all []string) {
	rows := must.Get(p.sql.QueryContext(p.t.Context(), query))
	for rows.Next() {
		all = append(all, "")
		must.Do(p.t, rows.Scan(&all[len(all)-1]))
	}
	must.Do(p.t, rows.Err())
	return all
}

// readers read each table through its store. They return whether they got its record.
func (p *proving) readers(ctx context.Context) map[string]func() bool {
	people, stores, clusters := p.Identity(), p.KeyStores(), p.CloudHSM()
	backups := func() bool {
		all, _ := clusters.AllBackups(ctx)
		return len(all) > 0 && all[0].Serial > 0
	}
	return map[string]func() bool{
		"setting":              func() bool { return found(p.Setting(ctx, "clock.offset")) },
		"account":              func() bool { return found(people.Accounts(ctx)) },
		"account_alias":        func() bool { alias, _ := people.Alias(ctx, "a"); return alias != "" },
		"iam_entity":           func() bool { return found(people.Entities(ctx, "a", identity.Group)) },
		"iam_policy":           func() bool { return found(people.Policies(ctx, "a")) },
		"iam_provider":         func() bool { return found(people.Providers(ctx, "a")) },
		"iam_instance_profile": func() bool { return found(people.InstanceProfiles(ctx, "a")) },
		"org_policy":           func() bool { return found(people.ControlPolicies(ctx)) },
		"org_target":           func() bool { return found(people.Targets(ctx)) },
		"iam_revocation":       func() bool { return found(people.Revocations(ctx, "a", "n")) },
		"access_key":           func() bool { return found(p.AllAccessKeys(ctx)) },
		"session":              func() bool { s, _ := people.Session(ctx, "s"); return s != nil },
		"sign_in":              func() bool { s, _ := people.SignIn(ctx, "s"); return s != nil },
		"cluster":              func() bool { return found(clusters.AllClusters(ctx)) },
		"backup":               backups,
		"cluster_copy":         backups,
		"key_store":            func() bool { return found(stores.AllKeyStores(ctx)) },
		"kms_key":              func() bool { return found(p.KMS().KeyRecords(ctx, scope, "", 9)) },
		"kms_alias":            func() bool { return found(p.KMS().Aliases(ctx, scope, "", "", 9)) },
		"kms_grant":            func() bool { return found(p.KMS().Grants(ctx, scope, "k", keys.GrantFilter{}, 9)) },
		"kms_discard":          func() bool { return found(p.KMS().Discards(ctx, 9)) },
		"kms_test_ciphertext": func() bool {
			c, _ := stores.TestCiphertext(ctx, keystore.ExternalKey{Scope: scope, KeyID: "k"})
			return c != nil
		},
		"unclaimed_backing_key": func() bool { return found(stores.UnclaimedKeys(ctx, "s")) },
		"hsm_place":             func() bool { return found(p.Places(ctx)) },
	}
}

func found[T any](all []T, _ error) bool { return len(all) > 0 }

// TestEveryColumnIsProved fails for a new table or column, unless it has a proof or a reason above.
func TestEveryColumnIsProved(t *testing.T) {
	t.Parallel()
	startProving(t).rotate().editEachColumn(`SELECT t.name || '.' || c.name FROM sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type = 'table'`)
}

func (p *proving) editEachColumn(listColumns string) {
	readers := p.readers(p.t.Context())
	for _, name := range p.texts(listColumns) {
		table, column, _ := strings.Cut(name, ".")
		if isListed(unprovedTables, table) || isListed(unprovedColumns, name) {
			continue
		}
		if readers[table] == nil || !readers[table]() || p.badRows() != nil {
			p.t.Fatalf("%s has neither a record that can be read nor a reason; bad rows: %v", table, p.badRows())
		}
		where := map[string]string{"setting": ` WHERE name LIKE 'clock.offset%'`}[table]
		var genuine, forged any
		must.Do(p.t, p.sql.QueryRowContext(p.t.Context(), `SELECT `+column+` FROM `+table+where).Scan(&genuine))
		switch v := genuine.(type) {
		case int64:
			forged = v + 1
		case string:
			forged = v + " " // JSON stays valid
		case []byte:
			forged = append(slices.Clone(v), 0)
		}
		p.exec(`UPDATE `+table+` SET `+column+` = $1`+where, forged)
		if bad := p.badRows(); len(bad) != 1 || bad[0].Table != table || bad[0].Older || readers[table]() {
			p.t.Errorf("after an edit of %s, the bad rows are %v, and the record is read: %t", name, bad, readers[table]())
		}
		p.exec(`UPDATE `+table+` SET `+column+` = $1`+where, genuine)
	}
}

// TestProofsStayValid has the proofs of a release. A change of their text would lock out every installation.
func TestProofsStayValid(t *testing.T) {
	t.Parallel()
	p := startProving(t)
	var got strings.Builder
	for _, table := range p.ProvedTables() {
		for _, proof := range p.texts(`SELECT proof FROM ` + table + ` WHERE length(proof) > 0 ORDER BY proof`) {
			fmt.Fprintln(&got, table, hex.EncodeToString([]byte(proof)))
		}
	}
	if want, _ := os.ReadFile("testdata/proofs-0.6.0.txt"); got.String() != string(want) {
		t.Errorf("the proofs have changed:\n%s", &got)
	}
}

func TestGenuineRowUnderAnotherName(t *testing.T) {
	t.Parallel()
	p := startProving(t).rotate()
	p.exec(`DROP INDEX iam_entity_name; ALTER TABLE iam_entity DROP COLUMN name_key; ALTER TABLE iam_entity ADD COLUMN name_key TEXT DEFAULT 'guests';
		INSERT INTO iam_list VALUES ('a', 'member', 'guests', 'e')`)
	if e, err := p.Identity().Entity(t.Context(), "a", identity.Group, "guests"); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("the group guests is %+v, %v", e, err)
	}
	if found(p.Identity().Listed(t.Context(), "a", identity.Members, "guests")) {
		t.Error("a row of iam_list has made a member")
	}
}

func TestPagesGoOnAfterBadRows(t *testing.T) {
	t.Parallel()
	p, ctx := startProving(t).rotate(), t.Context()
	must.Do(t, p.KMS().Change(ctx, nil, func(tx keys.Tx) (err error) {
		for n := range 9 {
			err = cmp.Or(err, tx.InsertKey(&keys.Key{Scope: scope, ID: fmt.Sprint(n), DeletionDate: time.UnixMilli(int64(n + 1))}))
		}
		return err
	}))
	p.exec(`UPDATE kms_key SET description = 'forged' WHERE id < '6'`)
	for _, page := range [][]*keys.Key{must.Get(p.KMS().Due(ctx, time.Now(), 2)), must.Get(p.KMS().KeyRecords(ctx, scope, "", 2))} {
		if len(page) != 2 || page[0].ID != "6" || page[1].ID != "7" {
			t.Errorf("the page has %d keys", len(page))
		}
	}
	if _, err := p.InitSetting(ctx, "clock.offset", nil); err != nil {
		t.Fatal(err)
	}
	p.exec(`UPDATE setting SET proof = x''`)
	if value, err := p.InitSetting(ctx, "clock.offset", []byte("default")); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("a setting without a proof is %q, %v", value, err)
	}
}

// TestRotationsEndReplaysAndProveNoForgery also checks that the material of both kinds of rows survives.
func TestRotationsEndReplaysAndProveNoForgery(t *testing.T) {
	t.Parallel()
	p, ctx := startProving(t).rotate(), t.Context()

	// A grant has no encrypted column, so only its tag can reveal a replay.
	must.Get(p.KMS().Grant(ctx, scope, "k", "g"))
	p.exec(`CREATE TABLE revoked AS SELECT * FROM kms_grant; DELETE FROM kms_grant`)
	p.rotate().exec(`INSERT INTO kms_grant SELECT * FROM revoked`)
	if _, err := p.KMS().Grant(ctx, scope, "k", "g"); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("reading a replayed grant: got %v, want ErrNoProof", err)
	}
	p.exec(`DELETE FROM kms_grant`)

	p.exec(`CREATE TABLE earlier AS SELECT * FROM access_key; UPDATE kms_key SET policy = 'forged', deletion_ms = 1, due_ms = 1`)
	p.rotate().exec(`REPLACE INTO access_key SELECT * FROM earlier`)
	bad := p.rotate().badRows()
	if len(bad) != 2 || bad[0].Table != "access_key" || !bad[0].Older || bad[1].Older || strings.Contains(bad[1].Columns["details"], "AmNvdmVyZW") {
		t.Fatalf("the bad rows are %+v", bad)
	}
	if err := p.RemoveRows(ctx, nil, bad[1:]); err == nil {
		t.Error("a key was removed")
	}
	p.exec(`UPDATE kms_key SET policy = 'forged again'`)
	if err := p.AcceptRows(ctx, nil, bad, time.Now()); err == nil {
		t.Error("a row was accepted that has changed since the check")
	}
	must.Do(t, p.AcceptRows(ctx, nil, p.badRows(), time.Now()))
	key := must.Get(p.KMS().Key(ctx, scope, "k"))
	for _, covered := range [][]byte{key.Material.Wrapped, key.Others[0].Wrapped, must.Get(p.Identity().AccessKey(ctx, "k")).SealedSecret} {
		if bare, err := p.root.Uncover(covered); string(bare) != "sealed" {
			t.Errorf("an accepted secret is %q, %v", bare, err)
		}
	}
	if !key.DeletionDate.IsZero() || found(p.KMS().Due(ctx, time.Now(), 1)) {
		t.Error("the accepted key would be deleted")
	}
}

func TestPlainRotationAdoptsNothing(t *testing.T) {
	t.Parallel()
	p := startProving(t)
	p.exec(`UPDATE kms_alias SET proof = x''`)
	p.round((*rootkey.Seals).Rotate)
	if p.DemandsProofs() || found(p.texts(`SELECT name FROM kms_alias WHERE length(proof) > 0`), nil) || p.badRows() != nil {
		t.Error("a plain rotation has written or demands proofs")
	}
}

// TestFailoverLosesTheFirstRound goes on with the second round in a database that lacks the new proofs.
func TestFailoverLosesTheFirstRound(t *testing.T) {
	t.Parallel()
	p := startProving(t)
	must.Do(t, p.PutSetting(t.Context(), sqlstore.RootKeySetting, []byte("first")))
	if err := p.StoreSecondRound(t.Context(), 2, []byte("first"), []byte("second")); !errors.Is(err, fault.ErrConflict) {
		t.Errorf("storing the second round: %v", err)
	}
}

func TestOnlyAForgedOrderIsReplaced(t *testing.T) {
	t.Parallel()
	p := startProving(t).rotate()
	order := func(tx keys.Tx) error { return tx.InsertDiscard(&keys.Key{Scope: scope, ID: "d", StoreID: "other"}) }
	if err := p.KMS().Change(t.Context(), nil, order); !errors.Is(err, fault.ErrExists) {
		t.Errorf("a second order for one key: %v", err)
	}
	p.exec(`UPDATE kms_discard SET proof = x''`)
	must.Do(t, p.KMS().Change(t.Context(), nil, order))
}

// TestRefusedOrderOfBackups must neither let an older backup pass as the latest, nor be removed.
func TestRefusedOrderOfBackups(t *testing.T) {
	t.Parallel()
	p, ctx := startProving(t).rotate(), t.Context()
	p.exec(`UPDATE cluster_copy SET serial = 7`)
	if _, err := p.CloudHSM().Backups(ctx, scope); !errors.Is(err, fault.ErrNoProof) {
		t.Errorf("requiring all backups: %v", err)
	}
	if err := p.RemoveRows(ctx, nil, p.badRows()); err == nil {
		t.Error("the order of a backup was removed")
	}
}

func TestRotationFromTheFutureRefusesNothing(t *testing.T) {
	t.Parallel()
	p := startProving(t).rotate()
	p.exec(`UPDATE setting SET value = CAST(json_set(CAST(value AS TEXT), '$.finished', 999) AS BLOB) WHERE name = $1`, sqlstore.RotationSetting)
	if bad := p.badRows(); bad != nil {
		t.Errorf("the bad rows are %v", bad)
	}
}
