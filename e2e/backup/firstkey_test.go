//go:build long

package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestWithoutTheFirstKey retires the administrator's access key. Backups, events and seeds must go on, and env must not get the key back.
func TestWithoutTheFirstKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	seed := filepath.Join(dir, "seed.yaml")
	must.Do(t, os.WriteFile(seed, []byte("keys: [{aliases: [alias/first]}]"), 0o600))
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", seed}})
	env := func() string { return string(must.Get(os.ReadFile(filepath.Join(i.Data, "env")))) }
	keywardtest.WantTexts(t, keywardtest.Unwrap(i.Shell(dir, "keyward doctor; keyward doctor --json", "")),
		"see keyward doctor --production", "the seal is in the data directory", "there is no backup file")

	const work = `keyward admin backup --data "$KEYWARD_DATA" --to . --passphrase-file paper --check
		keyward admin trail follow --as-owner --once --start oldest | grep CreateOwnerSession
		`
	i.Shell(dir, `umask 077; echo 'a passphrase on paper' >paper
		keyward admin transfer-admin alice --to alice.env
		(. ./alice.env; fails keyward admin transfer-admin bob --to bob.env) # would deactivate her key
		(. ./alice.env; . "$KEYWARD_DATA/env"; keyward admin list-accounts; keyward doctor --data "$KEYWARD_DATA")
		`+work, "")
	i.Stop()
	must.Do(t, os.WriteFile(seed, []byte("keys: [{aliases: [alias/second]}]\nusers: [{name: app}]"), 0o600))
	i.Up()
	if strings.Contains(env(), "ACCESS_KEY") {
		t.Error("env has an access key")
	}
	keywardtest.WantTexts(t, i.Shell(dir, work+`fails keyward doctor --data "$KEYWARD_DATA" 2>&1
		. ./alice.env; . "$KEYWARD_DATA/env"; aws kms list-aliases; aws iam get-user --user-name app
		grep ACCESS_KEY alice.env >>"$KEYWARD_DATA/env"`, ""), "has no access key", "alias/second")
	i.Stop()
	i.Up()
	keywardtest.WantTexts(t, i.Shell(dir, `aws sts get-caller-identity`, ""), "user/alice")
}

func TestBackupOfNodesWithoutAnAccessKey(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t).Database(t, "")
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	said := node.Shell(t.TempDir(), `backUp() { keyward admin backup --database "$DATABASE" --seal-key "$SEAL_KEY" --to . --check; }
		keyward admin transfer-admin alice --to alice.env; backUp
		unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY; backUp
		. ./alice.env; keyward doctor --production || echo status $?`, "")
	keywardtest.WantTexts(t, said, "✓ restore", "✓ access", "! recovery", "! TLS", "status 3")
}
