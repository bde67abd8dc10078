//go:build long

package seals

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// TestChangeTheSealOfNodes follows docs/operations/seals.md with two nodes, and a backup from before the change.
func TestChangeTheSealOfNodes(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	s := sealShell{nodes[0], t, t.TempDir()}
	follow := func(name string, texts ...string) {
		t.Helper()
		script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/seals.md", name, "sh"))
		s.says("export KEYWARD_DATABASE=$DATABASE\n"+script, append(texts, "status 0")...)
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

// TestSplitPaperSeal splits a passphrase as docs/operations/seals.md says, loses all other seals, and starts the installation with three shares.
func TestSplitPaperSeal(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ssss-split"); err != nil {
		t.Skip("ssss is not installed: apt-get install ssss")
	}
	page := func(name string) string {
		return keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/seals.md", name, "sh"))
	}
	s := sealShell{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), t, t.TempDir()}
	sealed := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
	shares := strings.Fields(s.Shell(s.dir, "{\n"+page("paper")+"} >&2\n"+page("split"), ""))
	if len(shares) != 5 {
		t.Fatalf("got %d shares, want 5", len(shares))
	}
	s.Stop()
	s.says(`rm paper.txt "$KEYWARD_DATA/seal.key"`, "status 0")
	combine := func(typed ...string) string {
		return "rm -f paper.txt; {\n" + page("combine") + "} <<END\n" +
			strings.Join(typed, "\n") + "\nEND"
	}

	s.says(combine(shares[0], shares[1]), "status 1")
	s.says(combine(shares[0], shares[1], strings.Replace(shares[2], "-3-", "-4-", 1)), "status 1")
	s.says(combine(shares[4], shares[0], shares[2]), "2 passphrase", "(used by this command)", "status 0")
	options := keywardtest.Options{Data: s.Data, Args: []string{"--seal-passphrase-file", filepath.Join(s.dir, "paper.txt")}}
	apitest.CheckDecrypts(t, keywardtest.Start(t, options), sealed)
}

// TestAllSealsAreLost follows docs/operations/seals.md with a backup that is older than a key.
func TestAllSealsAreLost(t *testing.T) {
	t.Parallel()
	page := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/seals.md", "dead-seal", "sh"))
	command := func(file string) string {
		return strings.TrimSpace(strings.ReplaceAll(page, "/mnt/backups/FILE", file))
	}
	const backUp = "echo correct horse battery staple >backup-passphrase; keyward admin backup --passphrase-file backup-passphrase "

	t.Run("up", func(t *testing.T) {
		t.Parallel()
		options := keywardtest.Options{Args: []string{"--empty"}}
		s, other := sealShell{keywardtest.Start(t, options), t, t.TempDir()}, keywardtest.Start(t, options)
		s.says(backUp+"--to other.kwb --data "+other.Data, "status 0")
		s.says(command("other.kwb"), "another installation", "status 1")
		s.says(backUp+"--to early.kwb && keyward admin rotate-root-key && "+backUp+"--to last.kwb", "status 0")
		sealed := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
		s.Stop()
		s.says(`rm "$KEYWARD_DATA/seal.key"; `+command("early.kwb"), "predates the last root key rotation", "status 1")
		s.says("test ! -e new.key && "+command("last.kwb"), "added seal 2 (key file)", "status 0")
		apitest.CheckDecrypts(t, keywardtest.Start(t, keywardtest.Options{Data: s.Data, Args: []string{"--seal-key", filepath.Join(s.dir, "new.key")}}), sealed)
	})
	t.Run("root.key too", func(t *testing.T) {
		t.Parallel()
		s := sealShell{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), t, t.TempDir()}
		s.says(`cp "$KEYWARD_DATA/root.key" old.key; `+backUp+"--to early.kwb && keyward admin rotate-root-key && "+backUp+"--to last.kwb", "status 0")
		sealed := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
		s.Stop()
		s.says(`rm "$KEYWARD_DATA/seal.key"; keyward admin seal add --new-seal-key new.key`, "--backup FILE", "status 1")
		s.says(command("last.kwb")+" --seal-key old.key", "--backup replaces")
		s.says(`cp old.key "$KEYWARD_DATA/root.key"; `+command("early.kwb"), "predates the last root key rotation", "status 1")
		s.says(command("last.kwb"), "root.key.replaced-", "added seal 2", "status 0")
		s.says(`rm "$KEYWARD_DATA/root.key"; `+command("last.kwb"), "added seal 2", "status 0")
		apitest.CheckDecrypts(t, keywardtest.Start(t, keywardtest.Options{Data: s.Data, Args: []string{"--seal-key", filepath.Join(s.dir, "new.key")}}), sealed)
	})
	t.Run("serve", func(t *testing.T) {
		t.Parallel()
		s := sealShell{keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0], t, t.TempDir()}
		s.says(backUp+`--to last.kwb --database "$DATABASE" --seal-key "$SEAL_KEY"`, "status 0")
		other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
		s.says(backUp+"--to other.kwb --data "+other.Data+" && "+command("other.kwb")+` --database "$DATABASE"`, "another installation", "status 1")
		sealed := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
		s.Stop()
		s.says(`rm "$SEAL_KEY"; `+command("last.kwb")+` --database "$DATABASE" && cp new.key "$SEAL_KEY"`, "added seal 2 (key file)", "status 0")
		s.Up()
		apitest.CheckDecrypts(t, s.Installation, sealed)
	})
}
