//go:build long

package releases

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

var (
	save = flag.String("save", "", "write testdata/NAME.tar.gz in TestSave, and testdata/surface-NAME.txt in TestSurface")
	kind = flag.String("kind", "sqlite", "with -save: sqlite or postgres for an installation of `keyward up`, backup for a backup of one, continuous, or serve")
	from = flag.String("from", "", "with -save: use the installation in testdata/NAME.tar.gz instead of a new one")
)

// TestSave makes an archive for checkArchives.
func TestSave(t *testing.T) {
	if *save == "" {
		t.Skip("needed once per release")
	}
	dir := t.TempDir()
	if *kind == "continuous" {
		saveContinuous(t, dir)
		pack(t, dir)
		return
	}
	f := filler{t: t, saved: new(results)}
	if *from != "" {
		run(t, "tar", "-xzf", archive(*from), "-C", dir, "--exclude=./data", "--exclude=./"+dumpFile) // further seals, and the proxy
		f.i, f.saved = openTwice(t, unpack(t, archive(*from)))
		f.saved.checkCalls(t, f.i)
		f.use("later", "", "alias/app")
		f.awaitClusterBackups(time.Now().Add(-24 * time.Hour)) // the daily ones may be due
	} else {
		f.saved.provider = startProvider(t, f.saved)
		f.i = startNew(t, f.saved.provider.env)
		f.fill()
	}
	switch *kind {
	case "serve":
	case "backup":
		f.i.Shell(dir, `umask 077; openssl rand -hex 16 >passphrase
keyward admin trail deliver; keyward admin backup --to backup.kwb --passphrase-file passphrase; cp -a "$KEYWARD_DATA/trail" .`, "")
	default:
		f.i.Shell(dir, "keyward admin trail deliver", "")
	}
	f.i.Stop()
	stopped := time.Now()
	// The next start, which reads the lists, must not change the saved files.
	f.i.Shell(dir, `
if [ -n "${SEAL_KEY:-}" ]; then
	cp "$SEAL_KEY" seal.key
elif [ ! -e backup.kwb ]; then
	cp -a "$KEYWARD_DATA" data
	if [ -e data/database ]; then DATABASE=$(cat data/database); fi
fi
if [ -n "${DATABASE:-}" ]; then pg_dump --file=database.sql "$DATABASE"; fi`, "")
	f.i.Up()
	var err error
	if f.saved.Lists, err = readLists(t.Context(), f.i.Config()); err != nil {
		t.Fatal(err)
	}
	if hasBackupAfter(f.saved.Lists["us-east-1 DescribeBackups"].(members), stopped) {
		t.Fatal("the lists have a cluster backup that was made after the data had been saved")
	}
	text, err := json.MarshalIndent(f.saved, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "results.json"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	pack(t, dir)
}

// pack writes the archive that -save names.
func pack(t *testing.T, dir string) {
	t.Helper()
	run(t, "tar", "-czf", archive(*save), "--owner=0", "--group=0", "--exclude=*.spare", "--exclude=hsm.log", "-C", dir, ".")
}

func archive(name string) string { return filepath.Join("testdata", name+".tar.gz") }

// startNew starts an empty installation. That of `keyward up` has further key stores beside the example.
func startNew(t *testing.T, env ...string) *keywardtest.Installation {
	t.Helper()
	if *kind == "serve" {
		return keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Env: env})[0]
	}
	seed := filepath.Join(t.TempDir(), "seed.yaml")
	stores := "keyStores:\n- name: " + guardedStore + "\n"
	if *kind != "backup" {
		stores += "- name: " + keptStore + "\n"
	}
	write(t, seed, []byte(stores))
	args := []string{"--seed", seed}
	if *kind == "postgres" {
		args = append(args, "--database", postgrestest.Database(t, ""))
	}
	return keywardtest.Start(t, keywardtest.Options{Args: args, Env: env})
}
