//go:build long

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
)

// TestAcceptingALoss puts an older copy of the database into a folder, and types the command that the refusal prints.
func TestAcceptingALoss(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	database := filepath.Join(i.Data, "keyward.db")
	i.Stop()
	older, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	i.Up()
	if _, err := i.KMS().CreateKey(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	i.Stop()
	if err := os.WriteFile(database, older, 0o600); err != nil {
		t.Fatal(err)
	}
	i.Shell(t.TempDir(), `
fails keyward up --data "$KEYWARD_DATA" --empty --listen 127.0.0.1:0 2>refused
command=$(sed -n 's/^hint: .*: keyward up/keyward up/p' refused)
mkfifo out
eval "exec $command --empty --listen 127.0.0.1:0" >out &
read -r ready <out
kill $!
wait $!`, "")
}
