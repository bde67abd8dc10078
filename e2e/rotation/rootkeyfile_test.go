//go:build long

package rotation

import (
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

// sealsPage returns the commands of a part of the page on seals.
func sealsPage(t *testing.T, name string) string {
	script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/seals.md", name, "sh"))
	return strings.ReplaceAll(script, "/mnt/backups/FILE", "old.kwb") + "\n"
}

// refusedStart is a function for scripts. It checks that the start fails with a hint.
const refusedStart = `refused() {
	fails timeout 60 keyward up --data keyward-data --listen 127.0.0.1:0 "${@:2}" 2>said
	grep -q "^hint: $1" said || { cat said; exit 1; }
}
`

// TestRootKeyIsRepaired loses only root.key. The backup and the older file are from before a rotation, a key and a change of the seals.
func TestRootKeyIsRepaired(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "keyward-data")
	i := keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--empty"}})
	other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Shell(dir, `umask 077; echo correct horse battery staple >backup-passphrase
keyward admin backup --to other.kwb --passphrase-file backup-passphrase --data `+other.Data+`
keyward admin backup --to old.kwb --passphrase-file backup-passphrase
cp keyward-data/root.key old-root.key
keyward admin seal add --new-seal-key new.key
keyward admin rotate-root-key`, "")
	box := encrypt(t, i, createKey(t, i))
	i.Stop()
	i.Shell(dir, refusedStart+`cp keyward-data/root.key newest
cp old-root.key keyward-data/root.key
refused 'keyward admin restore-root-key --data keyward-data$'
`+sealsPage(t, "outdated-root-key")+`cmp newest keyward-data/root.key
keyward admin restore-root-key --data keyward-data | grep 'was not changed; its seals: 1 (key file), 2 (key file)$'

cp old-root.key keyward-data/root.key
refused '.* keyward admin restore-root-key --data keyward-data --seal-key new.key$' --seal-key new.key
keyward admin restore-root-key --data keyward-data --seal-key new.key --old-seal-key keyward-data/seal.key
cmp newest keyward-data/root.key; cmp old-root.key keyward-data/root.key.replaced-*

head -c 100 newest >keyward-data/root.key
refused 'keyward admin restore-root-key --data keyward-data FILE'
rm keyward-data/root.key
refused 'keyward admin restore-root-key --data keyward-data FILE'
fails keyward admin restore-root-key missing.kwb --data keyward-data 2>said
fails grep hint said
fails keyward admin restore-root-key other.kwb --data keyward-data --passphrase-file backup-passphrase
[ ! -e keyward-data/root.key ]
`+sealsPage(t, "root-key")+`cmp newest keyward-data/root.key`, "")
	i.Up()
	must.Get(i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box}))

	// The database of an earlier release has no spare.
	i.Shell(dir, "keyward admin backup --to new.kwb --passphrase-file backup-passphrase", "")
	i.Stop()
	db := must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(data, "keyward.db"), "")))
	must.Get(db.ExecContext(t.Context(), "DELETE FROM setting WHERE name = 'spare root key'"))
	must.Do(t, db.Close())
	i.Shell(dir, `rm keyward-data/root.key
fails keyward admin restore-root-key old.kwb --passphrase-file backup-passphrase 2>said
grep -q '^hint: specify a backup of this installation from after the last rotation' said
keyward admin restore-root-key new.kwb --passphrase-file backup-passphrase | grep 'its seals: 1 (key file)$'`, "")
	i.Up()
	must.Get(i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box}))
}

const revivedWarning = "a seal that was removed unlocks the root key again"

// TestOlderRootKeyRevivesASeal puts back a root.key from before the removal of a seal.
func TestOlderRootKeyRevivesASeal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	i := keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--empty"}})
	i.Stop()
	start := func(script string) (log string) {
		t.Helper()
		i.Shell(dir, script, "")
		i = keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--seal-key", filepath.Join(dir, "new.key")}})
		i.Stop()
		return i.Log()
	}
	if log := start(`keyward admin seal add --new-seal-key new.key; cp data/root.key older
keyward admin seal remove 1 --seal-key new.key`); strings.Contains(log, "seal remove") {
		t.Errorf("a start with the only seal: %s", log)
	}
	for _, script := range []string{"cp older data/root.key", "true"} {
		if log := start(script); !strings.Contains(log, revivedWarning) || !strings.Contains(log, "keyward admin seal remove 1 --data "+data) {
			t.Errorf("a start after %q: %s", script, log)
		}
	}
	if log := start("rm data/known-seals"); strings.Contains(log, "seal remove") || !strings.Contains(log, "1 (key file) 2 (key file)") {
		t.Errorf("a start that cannot know the removal: %s", log)
	}
	if log := start(sealsPage(t, "revived-seal")); strings.Contains(log, "seal remove") {
		t.Errorf("a start after the repair: %s", log)
	}
}

// TestOlderDatabaseRevivesASeal puts back the root key of the nodes' database, as the restore of a dump does.
func TestOlderDatabaseRevivesASeal(t *testing.T) {
	t.Parallel()
	dir, url := t.TempDir(), postgrestest.Database(t, "")
	seal := filepath.Join(dir, "seal.key")
	must.Do(t, os.WriteFile(seal, []byte(strings.Repeat("k", 32)), 0o600))
	node := keywardtest.Nodes(t, url, 1, keywardtest.Options{Seal: seal, Machines: t.TempDir()})[0]
	db := must.Get(sql.Open("pgx", url))
	defer func() { must.Do(t, db.Close()) }()
	flags := " --seal-key seal.key --database '" + url + "'"
	node.Shell(dir, "keyward admin seal add --new-seal-key stolen.key"+flags, "")
	must.Get(db.ExecContext(t.Context(), "CREATE TABLE dump AS SELECT value FROM setting WHERE name = 'root key'"))
	node.Stop()
	node.Up()
	node.Shell(dir, "keyward admin seal remove 2"+flags, "")
	node.Stop()
	node.Up()
	node.Stop()
	if strings.Contains(node.Log(), "seal remove") {
		t.Errorf("before the restore: %s", node.Log())
	}
	must.Get(db.ExecContext(t.Context(), "UPDATE setting SET value = (SELECT value FROM dump) WHERE name = 'root key'"))
	node.Up()
	if log := node.Log(); !strings.Contains(log, revivedWarning) || !strings.Contains(log, "keyward admin seal remove 2 --database URL") {
		t.Errorf("after the restore: %s", log)
	}
}
