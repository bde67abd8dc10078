//go:build long

package seals

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

func TestChangePassphraseWithoutPackage(t *testing.T) {
	t.Parallel()
	s := sealShell{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), t, t.TempDir()}
	s.says(`mkdir backups; openssl rand -hex 16 | tee old >backup-passphrase
		keyward admin seal add --new-seal-passphrase-file old`, "status 0")

	for _, name := range []string{"manual-add", "manual-replace"} {
		blocks := keywardtest.Blocks(t, "../../docs/operations/seals.md", name, "sh")
		s.says(strings.ReplaceAll(keywardtest.Script(blocks), "/mnt/", ""), "status 0")
	}

	const check = "keyward admin restore --check backups/*.kwb --passphrase-file "
	s.says(check+"backup-passphrase", "status 0")
	s.says(check+"old", "status 1")
}
