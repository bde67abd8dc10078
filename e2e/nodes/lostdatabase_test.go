//go:build long

package nodes

import (
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestLostDatabase gives an empty database to a node with the directories of each release.
func TestLostDatabase(t *testing.T) {
	t.Parallel()
	t.Run("current", func(t *testing.T) { loseDatabase(t, keywardtest.Binary(t)) })
	t.Run("last", func(t *testing.T) { loseDatabase(t, keywardtest.LastReleaseBinary(t)) })
}

func loseDatabase(t *testing.T, binary string) {
	dir := t.TempDir()
	flags := []string{
		"--hsms=" + dir + "/hsms", "--trail=" + dir + "/trail",
		"--outage-dir=" + dir + "/outage", "--endpoint-dir=" + dir + "/endpoint",
	}
	seal := filepath.Join(dir, "seal.key")
	must.Do(t, os.WriteFile(seal, make([]byte, 32), 0o600))

	options := keywardtest.Options{Binary: binary, Seal: seal, Args: flags}
	original := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, options)[0]
	original.Shell(dir, `keyward admin backup --to backup.kwb --database "$DATABASE" --seal-key seal.key`, "")
	original.Stop()

	empty := postgrestest.Database(t, "")
	for _, flag := range flags {
		node := keywardtest.PrepareNode(t, empty, keywardtest.Options{Seal: seal, Args: []string{flag}})
		node.Shell(dir, `fails 1 timeout 30 keyward serve --listen 127.0.0.1:0 --drain 0s \
			--database "$DATABASE" --seal-key seal.key '`+flag+`' 2>&1 | grep 'keyward admin restore'`, "")
	}

	// A restore requires a database without tables.
	restored := keywardtest.PrepareNode(t, empty, keywardtest.Options{Seal: seal, Args: flags})
	restored.Shell(dir, `keyward admin restore backup.kwb --database "$DATABASE" --seal-key seal.key`, "")
	restored.Up()
	restored.Stop()

	anew := keywardtest.PrepareNode(t, postgrestest.Database(t, ""), keywardtest.Options{Seal: seal, Args: flags})
	anew.Shell(dir, "mkdir old; mv hsms trail outage endpoint/node.env old", "")
	anew.Up()
}

func TestFirstNodesShareDirectories(t *testing.T) {
	t.Parallel()

	shared := []string{"--trail", t.TempDir(), "--endpoint-dir", t.TempDir()}
	keywardtest.Nodes(t, postgrestest.Database(t, ""), 3, keywardtest.Options{Args: shared})
}

func TestLostDatabaseBeforeFirstLogFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()

	options := keywardtest.Options{Args: []string{"--trail", dir + "/trail"}}
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, options)[0]
	node.Kill()

	node.Shell(dir, `fails 1 timeout 30 keyward serve --listen 127.0.0.1:0 --drain 0s --trail trail \
		--seal-key "$SEAL_KEY" --database '`+postgrestest.Database(t, "")+`'`, "")
}

// TestChartInitializesOnce runs the chart's Job as Helm does after the first installation.
func TestChartInitializesOnce(t *testing.T) {
	t.Parallel()
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	empty := postgrestest.Database(t, "")

	node.Shell(t.TempDir(), `export KEYWARD_INSTALLED=keyward-installed
		keyward prepare-database init --seal-key "$SEAL_KEY" --database "$DATABASE"
		fails 1 keyward prepare-database init --seal-key "$SEAL_KEY" --database '`+empty+`'`, "")

	if !must.Value(installation.IsUnused(t.Context(), empty))(t) {
		t.Error("the Job has initialized the lost database")
	}
}
