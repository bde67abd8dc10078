//go:build long

package records

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

const (
	shiftDate    = `created_ms = created_ms + 1`
	latestBackup = ` WHERE id = (SELECT c.id FROM cluster_copy c JOIN backup b ON b.id = c.id
		WHERE b.body LIKE '%"READY"%' ORDER BY c.serial DESC LIMIT 1)`
	backUp = `keyward admin backup FLAGS --passphrase-file paper --to `
)

// corruptions has the end of an UPDATE statement for each table with integrity tags.
var corruptions = map[string]string{
	"access_key":            shiftDate + ` WHERE principal_id IN (SELECT id FROM iam_entity WHERE name = 'guest')`,
	"account":               shiftDate + ` WHERE name = 'other'`,
	"account_alias":         `alias = 'edited'`,
	"backup":                shiftDate + latestBackup,
	"cluster":               shiftDate,
	"cluster_copy":          `serial = serial + 1` + latestBackup,
	"hsm_place":             `proof = ''`,
	"iam_entity":            shiftDate + ` WHERE name = 'guest'`,
	"iam_instance_profile":  shiftDate,
	"iam_policy":            shiftDate,
	"iam_provider":          shiftDate,
	"iam_revocation":        shiftDate,
	"key_store":             shiftDate,
	"kms_alias":             shiftDate,
	"kms_discard":           `origin = 'EXTERNAL'`,
	"kms_grant":             shiftDate,
	"kms_key":               `backing_key_id = 'ff' || backing_key_id WHERE id IN (SELECT key_id FROM kms_alias)`,
	"kms_test_ciphertext":   `ciphertext = 'null'`,
	"org_policy":            `description = 'edited'`,
	"org_target":            `email = 'edited'`,
	"session":               shiftDate,
	"setting":               `proof = value WHERE name = 'backup files'`,
	"sign_in":               `role_id = 'edited'`,
	"unclaimed_backing_key": `requested_ms = 2`,
}

var keyStoreTables = []string{"backup", "cluster", "cluster_copy", "hsm_place", "key_store", "kms_key"}

// TestEachTableCorrupted corrupts each protected table in turn. Neither background work, a backup
// nor an operator who agrees to all of the doctor's steps may lose a key before the repair.
func TestEachTableCorrupted(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}), "")
		s.corruptEachTable(`SELECT t.name FROM sqlite_schema t, pragma_table_info(t.name) c WHERE c.name = 'proof'`)
	})

	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Database(t, "")
		options := keywardtest.Options{Args: []string{"--dev"}, Machines: t.TempDir()}
		s := newSite(t, keywardtest.Nodes(t, url, 3, options)[0], url)
		s.CreateKeyStore(s.dir)

		// TestForgedMessages covers the excluded tables.
		s.corruptEachTable(`SELECT table_name FROM information_schema.columns WHERE column_name = 'proof'
			AND table_schema = current_schema() AND table_name NOT IN ('hsm_call', 'hsm_report', 'node')`)
	})
}

func (s *site) corruptEachTable(listTables string) {
	first := s.createHSMKey()
	s.fillTables(first)
	s.prints(backUp + `good.kwb`)

	ciphertexts := [][]byte{s.encrypt(first), s.encrypt(apitest.CreateKey(s.t, s.Installation))}
	const layout = `SELECT id FROM cluster UNION ALL SELECT cluster_id || state FROM key_store`
	before := s.column(layout)

	for _, table := range s.column(listTables + ` ORDER BY 1`) {
		s.t.Log("corrupting", table)
		if corruptions[table] == "" {
			s.t.Fatalf("add the table %s to corruptions", table)
		}

		// No cluster backup contains this key yet.
		ciphertexts = append(ciphertexts, s.encrypt(s.createHSMKey()))
		s.edit(`UPDATE ` + table + ` SET ` + corruptions[table])

		s.prints(`keyward clock advance 25h`) // makes background work due, and wakes it
		if table == "hsm_place" {             // not part of backups
			s.prints(backUp + `complete.kwb`)
		} else {
			s.prints(backUp+table+`.kwb || echo status $?`, "status 75")
		}
		s.prints(`yes | keyward doctor --fix || true`, "keyward admin records check")
		if slices.Contains(keyStoreTables, table) {
			s.requireOnlyRecordRepair()
		}
		if after := s.column(layout); !slices.Equal(after, before) {
			s.t.Fatalf("the clusters and key stores changed from %v to %v", before, after)
		}

		s.awaitDecryption(ciphertexts[1:]...) // the first key's own rows may be the corrupted ones
		s.repair(table)
		s.awaitDecryption(ciphertexts...)
	}

	s.CheckRecords()
	s.prints(backUp + `last.kwb; keyward admin restore --check last.kwb --passphrase-file paper`)
}

func (s *site) repair(table string) {
	hash := s.hashOf(table)
	if table == "kms_key" {
		s.edit(`UPDATE kms_key SET backing_key_id = substr(backing_key_id, 3) WHERE id IN (SELECT key_id FROM kms_alias)`)
		return
	}
	s.prints(`keyward admin records accept FLAGS `+hash+`; keyward admin records accept FLAGS --all`, " 0 still failing")
}

// fillTables adds a row to each table that is still empty.
func (s *site) fillTables(key *string) {
	ctx := s.t.Context()
	users := iam.NewFromConfig(s.Config())

	s.user("guest")
	must.Get(users.CreateAccountAlias(ctx, &iam.CreateAccountAliasInput{AccountAlias: new("example")}))
	must.Get(users.CreateInstanceProfile(ctx, &iam.CreateInstanceProfileInput{InstanceProfileName: new("web")}))
	must.Get(users.CreatePolicy(ctx, &iam.CreatePolicyInput{
		PolicyName:     new("list"),
		PolicyDocument: new(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:List*","Resource":"*"}}`),
	}))
	must.Get(users.CreateOpenIDConnectProvider(ctx, &iam.CreateOpenIDConnectProviderInput{
		Url:            new("https://issuer.invalid"),
		ThumbprintList: []string{strings.Repeat("a", 40)},
	}))
	must.Get(s.KMS().CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new("alias/first"), TargetKeyId: key}))
	must.Get(s.KMS().CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId:            key,
		GranteePrincipal: new("arn:aws:iam::111122223333:user/guest"),
		Operations:       []types.GrantOperation{"Decrypt"},
	}))

	// Through the API, most of these rows would be short-lived, or need another server.
	const ofKey = ` FROM kms_key WHERE id = $1`
	s.edit(`INSERT INTO account (id, name, created_ms) VALUES ('444455556666', 'other', 1)`)
	s.edit(`INSERT INTO org_policy VALUES ('p-12345678', 'service control', 'n', '', '{}', '[]', $1)`, []byte("x"))
	s.edit(`INSERT INTO org_target VALUES ('444455556666', '["p-FullAWSAccess"]', '[]', '[]', '', '', 0, 0, $1)`, []byte("x"))
	s.edit(`INSERT INTO iam_revocation (account, name, target, person, created_ms, until_ms, barred)
		VALUES ('111122223333', 'n', 't', 'p', 1, 9000000000000, 0)`)
	s.edit(`INSERT INTO session (id, account, principal_id, sealed_secret, token_hash, created_ms, expires_ms, facts)
		VALUES ('s', '111122223333', 'p', $1, $1, 1, 9000000000000, '{}')`, []byte("x"))
	s.edit(`INSERT INTO sign_in (id, person, holder, role_id, expires_ms, sealed)
		VALUES ('s', $1, '{}', 'r', 9000000000000, $1)`, []byte("x"))
	s.edit(`INSERT INTO kms_test_ciphertext (account, region, key_id, ciphertext)
		SELECT account, region, id, '{}'`+ofKey, key)

	// Once accepted, these are like replayed requests to erase the key's material.
	s.edit(`INSERT INTO kms_discard (account, region, id, origin, store_id, backing_key_id)
		SELECT account, region, id, origin, store_id, backing_key_id`+ofKey, key)
	s.edit(`INSERT INTO unclaimed_backing_key (backing_key_id, store_id, requested_ms, abandoned)
		SELECT backing_key_id, store_id, 1, 1`+ofKey, key)

	s.AcceptRecords()
	s.prints(`keyward admin records accept FLAGS ` + s.hashOf("kms_discard") + ` ` + s.hashOf("unclaimed_backing_key"))
}

// requireOnlyRecordRepair checks the doctor's report on the only key store.
func (s *site) requireOnlyRecordRepair() {
	s.t.Helper()
	out := s.Shell(s.dir, `fails keyward doctor --json`, "")

	var report diagnosis.Report
	must.Do(s.t, json.Unmarshal([]byte(out), &report))
	if len(report.KeyStores) != 1 || strings.Contains(out, "cluster-deleted") {
		s.t.Fatalf("the doctor takes a corrupted record for a deleted one:\n%s", out)
	}
	if steps := report.KeyStores[0].Repair; len(steps) != 1 || steps[0].Command != "keyward admin records check" {
		s.t.Fatalf("the doctor must offer only the record's repair:\n%s", out)
	}
}

// TestCorruptedCluster also corrupts the columns by which a cluster is found and decoded.
func TestCorruptedCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{}), "")
	saved := s.createHSMKey()
	s.prints(backUp + `good.kwb`)

	// From here on, the cluster gets no checkpoint.
	s.edit(`CREATE TRIGGER frozen BEFORE INSERT ON backup BEGIN SELECT RAISE(ABORT, 'frozen'); END`)
	newest := s.createHSMKey()
	ciphertext := s.encrypt(newest)

	for _, column := range []string{"id", "account", "body"} {
		s.edit(fmt.Sprintf(`UPDATE cluster SET %s = 'x' || %[1]s`, column))
		s.requireOnlyRecordRepair()

		file := column + ".kwb"
		out := s.prints(backUp+file+` || echo status $?`, "status 75", *newest+": the file lacks its key material")
		if strings.Contains(out, *saved) {
			t.Errorf("the backup reports a key that it contains:\n%s", out)
		}
		s.prints(`fails keyward admin restore --check --passphrase-file paper `+file, *newest)
		s.prints(`keyward admin restore --passphrase-file paper --data `+column+` `+file, "Restored")
		s.prints(`fails `+backUp+`move.kwb --close`, "integrity check")
		apitest.CheckDecrypts(t, s.Installation, ciphertext)

		s.edit(fmt.Sprintf(`UPDATE cluster SET %s = substr(%[1]s, 2)`, column))
	}
	s.CheckRecords()
}

func (s *site) createHSMKey() *string {
	in := &kms.CreateKeyInput{
		Origin:           types.OriginTypeAwsCloudhsm,
		CustomKeyStoreId: &s.column(`SELECT id FROM key_store`)[0],
	}
	return must.Get(s.KMS().CreateKey(s.t.Context(), in)).KeyMetadata.KeyId
}

func (s *site) encrypt(key *string) []byte { return apitest.EncryptText(s.t, s.Installation, key) }

func (s *site) awaitDecryption(ciphertexts ...[]byte) {
	s.t.Helper()
	for _, ciphertext := range ciphertexts {
		s.Await("a key to decrypt", func() bool { return s.decrypts(s.KMS(), ciphertext) })
	}
}

// column returns the result of a query for one column.
func (s *site) column(query string, args ...any) (values []string) {
	rows := must.Get(s.db.QueryContext(s.t.Context(), query, args...))
	for rows.Next() {
		var value string
		must.Do(s.t, rows.Scan(&value))
		values = append(values, value)
	}
	must.Do(s.t, rows.Err())
	return values
}
