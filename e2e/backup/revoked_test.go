//go:build long

package backup

import (
	"testing"

	"keyward/internal/keywardtest"
)

func TestRevokedAccessNeedsADecision(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	i.Shell(dir, directoryPrelude+`
		isVerified() {
			{ keyward doctor --production --json || true; } |
				jq -e '.installation[] | select(.name == "restore") | .state == "well"'
		}
		aws iam create-user --user-name app
		aws iam create-access-key --user-name app --query AccessKey.AccessKeyId --output text >leaked
		keyward admin backup --to all/older.kwb --passphrase-file paper
		isVerified

		aws iam delete-access-key --user-name app --access-key-id "$(cat leaked)"
		keyward admin backup --to all --passphrase-file paper --no-check
		fails isVerified

		older() { keyward admin restore all/older.kwb --passphrase-file paper "$@"; }
		older --check --json | jq -e '.undone.revocations | length == 1'
		fails 1 older --data refused 2>said
		grep -qf leaked said
		test ! -e refused

		older --data allowed --allow-revoked-access >said
		grep -qf leaked said
		restore --data newest`, "")

	const older = "keyward admin restore all/older.kwb --passphrase-file paper --data asked"
	interact(t, i, dir, "fails 1 "+older+" && test ! -e asked", "[y/N]", "no")
	interact(t, i, dir, older+" && test -e asked/root.key", "[y/N]", "yes")
}
