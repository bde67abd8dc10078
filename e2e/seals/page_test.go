//go:build long

package seals

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// TestChangeTheSealOfNodes follows docs/seals.md with two nodes, and a backup from before the change.
func TestChangeTheSealOfNodes(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	s := sealShell{nodes[0], t, t.TempDir()}
	follow := func(name string, texts ...string) {
		t.Helper()
		script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/seals.md", name, "sh"))
		s.says("set -e; export KEYWARD_DATABASE=$DATABASE\n"+script, texts...)
	}
	sealed := apitest.EncryptText(t, nodes[0], apitest.CreateKey(t, nodes[0]))
	s.says(`cp "$SEAL_KEY" old.key && keyward admin backup --database "$DATABASE" --seal-key old.key --to earlier.kwb`, "status 0")

	follow("nodes-add", "added seal 2 (key file)")
	s.says(`install -m 0600 new.key "$SEAL_KEY"`, "status 0")
	for _, node := range nodes {
		node.Stop()
		node.Up()
	}
	s.says("keyward doctor", "seal 2 (key file) unlocks")
	follow("nodes-backup", "1 key")
	follow("nodes-remove", "2 key file (used by this command)", "removed seal 1 (key file)")
	follow("nodes-earlier", "1 key")

	s.says("keyward admin restore --check earlier.kwb --seal-key new.key", "status 1")
	s.says("keyward doctor", "✓ backup seal 2", "status 0")
	nodes[1].Stop()
	nodes[1].Up()
	apitest.CheckDecrypts(t, nodes[1], sealed)
}
