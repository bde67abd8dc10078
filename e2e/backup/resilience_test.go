//go:build long

package backup

import (
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

func TestRestoreKeepsRecoveryPassphrase(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	i.Shell(t.TempDir(), directoryPrelude+`
		seals() { keyward admin seal list --json --data "$@" | jq '.seals | length'; }
		backup; restore --data own
		test "$(seals own)" = 1

		keyward admin seal add --new-seal-passphrase-file paper
		keyward admin rotate-root-key
		backup; restore --data kept
		test "$(seals kept)" = 2
		rm kept/seal.key
		test "$(seals kept --seal-passphrase-file paper)" = 2

		keyward admin seal remove 2
		fails 1 restore --data removed --original "$KEYWARD_DATA"
		restore --data removed --original "$KEYWARD_DATA" --allow-revoked-access
		test "$(seals removed)" = 1`, "")
}

func TestChangedBackupPassphrase(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	i.Shell(t.TempDir(), directoryPrelude+`
		keyward admin backup --to all/previous.kwb --passphrase-file paper
		openssl rand -hex 16 >paper
		backup 2>warnings
		grep -F all/previous.kwb warnings

		newest=$(backup 2>warnings)
		test ! -s warnings
		test "$(keyward admin restore all --check --json --passphrase-file paper | jq -r .file)" = "$newest"`, "")
}

// TestBackupWithoutClusterBackups denies the call that backs up the clusters.
func TestBackupWithoutClusterBackups(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	apitest.CreateKey(t, i)
	exampletest.CreateKey(t, i)

	i.Shell(t.TempDir(), directoryPrelude+`
		aws iam put-user-policy --user-name admin --policy-name deny --policy-document \
			'{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Action": "keyward:BackUpClusters", "Resource": "*"}}'
		status=0; file=$(backup) || status=$?
		test $status = 75

		keyward admin restore "$file" --check --json --passphrase-file paper >report || true
		jq -e '.keys == 2 and .open >= 1 and (.gaps | length) == 1' report`, "")
}

func TestMigrationKeepsAuditFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(data string) *keywardtest.Installation {
		return keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Data: filepath.Join(dir, data)})
	}

	old := start("old")
	apitest.CreateKey(t, old)
	old.Shell(dir, `umask 077; openssl rand -hex 16 >backup-passphrase; keyward admin trail deliver
		keyward admin backup --to move.kwb --passphrase-file backup-passphrase --close`, "")
	old.Stop()
	old.Shell(dir, keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/restore.md", "migrate-trail", "sh")), "")

	moved := start("new")
	apitest.CreateKey(t, moved)
	moved.Shell(dir, "keyward admin trail deliver; keyward admin trail verify", "")
}
