//go:build long

package records

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

const (
	restore    = `keyward admin restore --passphrase-file paper `
	everyRow   = `TRUE`
	guestsKey  = `principal_id IN (SELECT id FROM iam_entity WHERE name = 'guest')`
	aliasedKey = `id IN (SELECT key_id FROM kms_alias)`
)

// cells selects a column in some rows.
type cells struct{ table, column, where string }

// garble prepends garbage to values, and returns a function that undoes this.
func (s *site) garble(c cells) (undo func()) {
	kind := "TEXT"
	if slices.Contains([]string{"proof", "value", "data", "manifest"}, c.column) {
		kind = "BLOB"
	}
	s.edit(fmt.Sprintf(`PRAGMA ignore_check_constraints = ON;
		UPDATE %s SET %s = CAST('zzz' || %[2]s AS %s) WHERE %s`, c.table, c.column, kind, c.where))

	return func() { // keyward may have replaced the value
		must.Get(s.db.ExecContext(s.t.Context(), fmt.Sprintf(
			`UPDATE %s SET %s = substr(%[2]s, 4) WHERE CAST(substr(%[2]s, 1, 3) AS TEXT) = 'zzz'`,
			c.table, c.column)))
	}
}

// status runs a command, and returns its exit status.
func (s *site) status(command string) string {
	out := s.prints(`status=0; ` + command + ` || status=$?; printf '\n%d' $status`)
	s.t.Logf("%s\n%s", command, out)
	return out[strings.LastIndexByte(out, '\n')+1:]
}

// startRestored restores a backup into a new directory, and starts it.
func (s *site) startRestored(file string) *site {
	data := filepath.Join(s.t.TempDir(), "data")
	s.prints(restore + file + ` --data ` + data + ` --seal-key ` + data + `/seal.key`)
	return newSite(s.t, keywardtest.Start(s.t, keywardtest.Options{Data: data}), "")
}

func TestBackupWithCorruptedRows(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}), "")
	s.fillTables(s.createHSMKey())
	s.prints(`keyward clock advance 1h; keyward admin trail deliver; keyward admin rotate-root-key`)
	s.prints(backUp + `good.kwb`)

	cases := []cells{
		{"access_key", "status", guestsKey},
		{"backup", "body", everyRow},
		{"backup_part", "data", everyRow},
		{"cluster", "body", everyRow},
		{"cluster_copy", "manifest", everyRow},
		{"iam_entity", "inline", `name = 'guest'`},
		{"iam_policy", "versions", everyRow},
		{"iam_provider", "clients", everyRow},
		{"key_store", "error_code", everyRow},
		{"key_store", "proxy", everyRow},
		{"kms_grant", "terms", everyRow},
		{"kms_key", "details", aliasedKey},
		{"network_interface", "tags", everyRow},
		{"security_group", "rules", everyRow},
		{"session", "facts", everyRow},
		{"setting", "name", `name = 'first region'`},
		{"sign_in", "holder", everyRow},
		{"subnet", "cidr", everyRow},
	}
	for _, table := range slices.Sorted(maps.Keys(corruptions)) {
		if table == "hsm_place" { // only nodes have it, and it is not part of backups
			continue
		}
		_, where, _ := strings.Cut(corruptions[table], ` WHERE `)
		cases = append(cases, cells{table, "proof", cmp.Or(where, everyRow)})
	}

	// TestCorruptedRotationIsRebuilt covers the excluded setting.
	for _, name := range s.column(`SELECT name FROM setting WHERE name <> 'root key rotation'`) {
		cases = append(cases, cells{"setting", "value", `name = '` + name + `'`})
	}

	for n, c := range cases {
		t.Run(fmt.Sprintf("%s.%s %.40s", c.table, c.column, c.where), func(t *testing.T) {
			s := *s
			s.t = t
			defer s.garble(c)()
			s.requireUsableBackup(fmt.Sprint("case", n))
		})
	}
}

func TestBackupWithCorruptedAccessKey(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), "")
	s.Stop()
	s.garble(cells{"access_key", "proof", everyRow})
	s.Up()

	if status := s.status(backUp + `new.kwb`); status != "75" {
		t.Errorf("the backup exited with status %s", status)
	}
}

// TestBackupOfCorruptedPostgres has values that only a failing disk could get past the schema.
func TestBackupOfCorruptedPostgres(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	s := newSite(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0], url)
	s.user("guest")

	s.edit(`ALTER TABLE iam_entity DISABLE TRIGGER iam_entity_changed;
		ALTER TABLE access_key DROP CONSTRAINT access_key_status_check;
		UPDATE iam_entity SET attached = 'z' WHERE name = 'guest';
		UPDATE setting SET value = 'z' WHERE name IN ('database user', 'oldest schema');
		UPDATE access_key SET status = 'z' WHERE ` + guestsKey)
	s.requireUsableBackup("restored")
}

func TestCorruptedRotationIsRebuilt(t *testing.T) {
	onBoth(t, nil, func(t *testing.T, s *site) {
		s.prints(`keyward admin rotate-root-key`)
		s.edit(`UPDATE setting SET value = $1 WHERE name = 'root key rotation'`,
			[]byte(`{"current":{"number":3,"fingerprint":"00"},"finished":3}`))

		s.Await("changes to succeed", func() bool {
			_, err := s.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
			return err == nil
		})
		s.requireUsableBackup("restored")
	})
}

// requireUsableBackup makes unrelated changes, and checks that a backup saves all standard keys.
func (s *site) requireUsableBackup(name string) {
	s.user(name)
	s.awaitDecryption(s.encrypt(apitest.CreateKey(s.t, s.Installation)))
	must.Get(s.KMS().ListAliases(s.t.Context(), &kms.ListAliasesInput{}))

	file := name + ".kwb"
	if status := s.status(backUp + file); status != "0" && status != "75" {
		s.t.Fatalf("the backup exited with status %s", status)
	}
	if status := s.status(restore + file + ` --data ` + name + ` --seal-key ` + name + `/seal.key`); status != "0" {
		s.t.Errorf("the restore exited with status %s", status)
	}

	var report struct{ Open int }
	s.status(restore + file + ` --check --json >report.json`)
	must.Do(s.t, json.Unmarshal(must.Get(os.ReadFile(filepath.Join(s.dir, "report.json"))), &report))
	if want := len(s.column(`SELECT id FROM kms_key WHERE store_id = ''`)); report.Open < want {
		s.t.Errorf("the check decrypted %d keys, want at least %d", report.Open, want)
	}
}

func TestUndecodableClusterBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{}), "")
	key := s.createHSMKey()
	ciphertext := s.encrypt(key)
	s.prints(backUp + `good.kwb`)
	s.Stop()

	s.garble(cells{"backup", "body", everyRow})
	const hashes = ` $(keyward admin records check | awk '$2 == "backup" { print $1 }')`
	s.requireFailure(`keyward admin records accept` + hashes)
	s.requireFailure(`keyward admin records accept --all`)
	s.requireFailure(`keyward admin records remove` + hashes + ` >lost`)
	s.prints(`cat lost`, *key)

	// The corrupted backups are now outdated, so neither a restore nor the key depends on them.
	s.Up()
	s.awaitDecryption(ciphertext)
	s.prints(backUp + `incomplete.kwb || test $? = 75`)
	s.startRestored("incomplete.kwb").awaitDecryption(ciphertext)

	s.prints(`keyward admin records remove` + hashes)
	s.prints(backUp + `complete.kwb`)
}

func (s *site) requireFailure(command string) {
	s.t.Helper()
	if status := s.status(command); status != "1" {
		s.t.Fatalf("%s exited with status %s, want 1", command, status)
	}
}

func TestRemoveUndecodableKey(t *testing.T) {
	onBoth(t, nil, func(t *testing.T, s *site) {
		key := apitest.CreateKey(t, s.Installation)
		s.edit(`UPDATE kms_key SET details = 'z'`)
		s.edit(`INSERT INTO backup (account, region, id, version, created_ms, body)
			VALUES ('a', 'r', 'empty', 1, 1, 'z')`)
		s.prints(backUp + `incomplete.kwb || test $? = 75`)

		const remove = `keyward admin records remove FLAGS `
		s.prints(remove + s.hashOf("backup"))
		s.requireFailure(remove + s.hashOf("kms_key"))
		s.prints(remove+`--accept-loss `+s.hashOf("kms_key"), *key)
		s.prints(backUp + `complete.kwb`)
	})
}

func TestRestoredClusterStartsAfterRepair(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{}), "")
	ciphertext := s.encrypt(s.createHSMKey())
	s.prints(backUp + `good.kwb`)

	s.garble(cells{"cluster", "id", everyRow})
	s.prints(backUp + `incomplete.kwb || test $? = 75`)
	s.Stop()

	restored := s.startRestored("incomplete.kwb")
	restored.edit(`UPDATE cluster SET id = substr(id, 4)`)
	restored.awaitDecryption(ciphertext)
	restored.prints(backUp + `complete.kwb`)
}

func TestRestoreSettingFromBeforeRotation(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{}), "")
	ciphertext := s.encrypt(s.createHSMKey())
	s.prints(backUp + `old.kwb; keyward admin rotate-root-key; ` + backUp + `new.kwb`)
	s.Stop()

	s.edit(`UPDATE setting SET value = substr(value, 1, 60) WHERE name = 'cloudhsm/manufacturer share'`)
	command := `keyward admin records restore --file old.kwb ` + s.hashOf("setting")
	s.requireFailure(command)
	s.prints(command + ` --accept-loss`)

	s.Up()
	s.awaitDecryption(ciphertext)
	s.prints(backUp + `last.kwb; ` + restore + `--check last.kwb`)
}

func TestRestoreRootKeyOfNodes(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	s := newSite(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0], url)
	s.prints(backUp + `old.kwb; keyward admin rotate-root-key; ` + backUp + `new.kwb`)
	ciphertext := s.encrypt(apitest.CreateKey(t, s.Installation))

	const command = `keyward admin restore-root-key --passphrase-file paper `
	s.edit(`UPDATE setting SET value = 'z' WHERE name = 'root key'`)
	s.prints(command + `FLAGS old.kwb`)
	s.CheckRecords()
	s.Stop()

	// Nodes of earlier releases keep no spare.
	s.edit(`DELETE FROM setting WHERE name = 'spare root key'`)
	s.requireFailure(command + `--database "$DATABASE" --seal-key wrong.key new.kwb`)
	s.edit(`DELETE FROM setting WHERE name = 'root key'`)
	s.requireFailure(command + `FLAGS old.kwb`)
	s.prints(command + `FLAGS new.kwb`)

	s.Up()
	s.awaitDecryption(ciphertext)
}
