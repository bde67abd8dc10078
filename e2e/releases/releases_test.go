//go:build long

// Package releases checks compatibility with released versions: their data, and their commands and APIs. README.md says how to add the next one.
package releases

import (
	"database/sql"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	_ "modernc.org/sqlite"

	"keyward/internal/keywardtest"
	"keyward/internal/services/network/ec2client"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// TestDataOfFirstAndLastRelease belongs to the core, whose time must not grow with each release.
func TestDataOfFirstAndLastRelease(t *testing.T) {
	if !exists(archive(keywardtest.LastRelease)) {
		t.Fatalf("%s is missing; see README.md", archive(keywardtest.LastRelease))
	}
	checkArchives(t, ofFirstOrLastRelease)
}

func TestDataOfOtherReleases(t *testing.T) {
	checkArchives(t, func(path string) bool { return !ofFirstOrLastRelease(path) })
}

func ofFirstOrLastRelease(path string) bool {
	ofFirst := path == archive("9e2a7bb") || path == archive("v0.1.0-backup")
	return ofFirst || strings.Contains(path, keywardtest.LastRelease)
}

// checkArchives opens the selected folders in testdata, kills all processes while they import data and afterwards, and starts again. Everything that the releases returned must still be
// usable. "A-then-B" is a folder of release A that release B has used.
func checkArchives(t *testing.T, selected func(path string) bool) {
	archives, err := filepath.Glob("testdata/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	for _, archive := range archives {
		if !selected(archive) {
			continue
		}
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, archive)
			if exists(filepath.Join(dir, backupsDir)) {
				checkContinuous(t, dir)
				return
			}
			checkHardwareSeals(t, dir)
			i, saved := openTwice(t, dir)
			saved.check(t, i)
			checkDefaults(t, i)
			backUp(t, i, dir)
			if !createdWithIntegrityTags(archive) {
				adopt(t, i, dir)
			}
			checkIntegrity(t, i, dir)
			saved.checkCalls(t, i)
			i.Stop()
			if exists(filepath.Join(i.Data, "trail")) {
				run(t, i.Binary, "admin", "trail", "verify", "--data", i.Data)
			}
		})
	}
}

// backUp expects that a backup finds no damage in what a release has stored.
func backUp(t *testing.T, i *keywardtest.Installation, dir string) {
	t.Helper()
	i.Shell(dir, `umask 077; echo 'the passphrase of the new backup' >new-passphrase
		set -- --to new.kwb --passphrase-file new-passphrase
		if [ -n "${SEAL_KEY:-}" ]; then set -- "$@" --database "$DATABASE" --seal-key "$SEAL_KEY"; fi
		keyward admin backup "$@"`, "")
}

// createdWithIntegrityTags reports whether 0.6.0 or later created the archive's installation.
func createdWithIntegrityTags(archive string) bool {
	earlier := []string{"v0.1.0", "9e2a7bb", "d94feab", "bc560dc", "e4e11d0d", "fe556900"}
	return !slices.ContainsFunc(earlier, func(release string) bool {
		return strings.HasPrefix(filepath.Base(archive), release)
	})
}

// adopt follows the doctor's advice to enable integrity protection.
func adopt(t *testing.T, i *keywardtest.Installation, dir string) {
	t.Helper()
	keywardtest.WantTexts(t, i.Shell(dir, `keyward doctor 2>&1 || true`, ""), "keyward admin rotate-root-key --enable-integrity")
	const script = `adopt() { keyward admin rotate-root-key --enable-integrity "$@" 2>&1; }
		adopt || adopt --seal-passphrase-file seal-passphrase # a rotation needs each seal of 0.3.0 once`
	keywardtest.WantTexts(t, i.Shell(dir, script, ""), "Integrity protection is now enabled", "--require-proofs")
}

// checkIntegrity verifies all integrity tags, before and after a move to a new SQLite database.
func checkIntegrity(t *testing.T, i *keywardtest.Installation, dir string) {
	t.Helper()
	i.CheckRecords()
	backUp(t, i, dir)
	i.Shell(dir, `keyward admin restore new.kwb --data moved --seal-key moved/seal.key --passphrase-file new-passphrase
		keyward admin records check --data moved`, "")
}

// TestRequireProofs puts back a dump of 0.5.0.
func TestRequireProofs(t *testing.T) {
	t.Parallel()
	i, _ := open(t, unpack(t, "testdata/fe556900-serve.tar.gz"))
	const start = `fails timeout 60 keyward serve --require-proofs --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 2>&1`
	keywardtest.WantTexts(t, i.Shell("", start, ""), "integrity protection is not enabled")
	const adopt = `keyward admin rotate-root-key --enable-integrity 2>&1; keyward doctor 2>&1 || true`
	keywardtest.WantTexts(t, keywardtest.Unwrap(i.Shell("", adopt, "")), "Start each node with --require-proofs")
	i.Stop()
	strict := i.Join(strings.TrimSpace(i.Shell("", `echo "$DATABASE"`, "")), keywardtest.Options{Args: []string{"--require-proofs"}})
	out := strict.Shell("", "keyward doctor 2>&1 || true", "")
	if strings.Contains(out, "proofs") || strings.Contains(out, "integrity") {
		t.Errorf("the doctor still has advice:\n%s", out)
	}
}

// checkDefaults checks what the releases did not have: a default VPC in each Region, and a choice of the trail's bucket. Their digests name
// the bucket "trail".
func checkDefaults(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	config := i.Config()
	config.Region = "eu-central-1"
	var network ec2client.Subnets
	if err := ec2client.New(config).Call(t.Context(), "DescribeSubnets", nil, &network); err != nil || len(network.Items) != 3 {
		t.Errorf("subnets in a new Region: %+v, %v", network, err)
	}
	out, err := cloudtrail.NewFromConfig(config).DescribeTrails(t.Context(), &cloudtrail.DescribeTrailsInput{})
	if err != nil || *out.TrailList[0].S3BucketName != "trail" {
		t.Errorf("trails: %+v, %v", out, err)
	}
}

// TestFolderOfNewerRelease stores what a migration of a later release would, and expects that this one refuses the folder.
func TestFolderOfNewerRelease(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Stop()
	db, err := sql.Open("sqlite", filepath.Join(i.Data, "keyward.db"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Exec(`INSERT OR REPLACE INTO setting (name, value) VALUES ('oldest schema', CAST('9999' AS BLOB))`)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	i.Launch()
	if err := i.Ready(); err == nil {
		t.Error("it starts")
	}
	for _, want := range []string{"keyward: the installation was changed by a newer version of keyward", "\nhint: install the newer version, or "} {
		if !strings.Contains(i.Log(), want) {
			t.Errorf("%q is not in:\n%s", want, i.Log())
		}
	}
}

// openTwice is open, but kills the installation and starts it again. It returns when the HSMs and the archive's proxy are ready.
func openTwice(t *testing.T, dir string) (*keywardtest.Installation, *results) {
	t.Helper()
	proxy := proxyOf(t, dir)
	i, saved := open(t, dir, append(proxy.Flags(), "--xks-timeout", "30s")...)
	i.Kill()
	i.Up()
	if exists(proxy.Data) || len(saved.Shell) > 0 || saved.Files["guarded.sh"] != "" {
		i.AwaitHSMs()
	}
	if exists(proxy.Data) {
		proxy.Up()
	}
	return i, saved
}

// open starts the installation in an unpacked archive, and returns what its release returned. An archive with neither a data folder nor a backup
// is of `keyward serve`.
func open(t *testing.T, dir string, flags ...string) (*keywardtest.Installation, *results) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "results.json"))
	if err != nil {
		t.Fatal(err)
	}
	saved := new(results)
	if err := json.Unmarshal(text, saved); err != nil {
		t.Fatal(err)
	}
	saved.provider = startProvider(t, saved)
	env := []string{saved.provider.env}
	var url string
	if exists(filepath.Join(dir, dumpFile)) {
		url = postgrestest.Database(t, "")
		restoreDump(t, dir, url)
	}
	data, backup := filepath.Join(dir, "data"), filepath.Join(dir, "backup.kwb")
	if !exists(data) && !exists(backup) {
		return keywardtest.Nodes(t, url, 1, keywardtest.Options{Seal: filepath.Join(dir, "seal.key"), Env: env})[0], saved
	}
	if url != "" {
		if err := os.WriteFile(filepath.Join(data, "database"), []byte(url), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	i := keywardtest.Prepare(t, keywardtest.Options{Data: data, Args: flags, Env: env})
	// Some installations have a passphrase as their second seal. Each seal opens the directory and its backups.
	secondSeal := filepath.Join(dir, "seal-passphrase")
	if exists(backup) {
		restore := []string{"admin", "restore", backup, "--data", data}
		if exists(secondSeal) {
			run(t, i.Binary, append(restore, "--check", "--seal-key", filepath.Join(dir, "seal.key"))...)
			run(t, i.Binary, append(restore, "--check", "--seal-passphrase-file", secondSeal)...)
		}
		restore = append(restore, "--passphrase-file", filepath.Join(dir, "passphrase"))
		run(t, i.Binary, append(restore, "--check")...)
		run(t, i.Binary, append(restore, "--seal-key", filepath.Join(data, "seal.key"))...)
		if trail := filepath.Join(dir, "trail"); exists(trail) { // a backup does not contain these files
			run(t, "cp", "-a", trail, data)
		}
	} else if exists(secondSeal) {
		run(t, i.Binary, "admin", "seal", "list", "--data", data, "--seal-passphrase-file", secondSeal)
	}
	interruptImport(i)
	i.Up()
	return i, saved
}

// dumpFile has the PostgreSQL database of an archive.
const dumpFile = "database.sql"

func restoreDump(t *testing.T, dir, url string) {
	t.Helper()
	run(t, "psql", "--quiet", "--set=ON_ERROR_STOP=1", "--output=/dev/null", "--file="+filepath.Join(dir, dumpFile), url)
}

// unpack returns a temporary folder with the files of an archive.
func unpack(t *testing.T, archive string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	run(t, "tar", "-xzf", archive, "-C", dir)
	return dir
}

// interruptImport kills the first start as soon as it has moved a backup from its file into the database. Only versions before
// 0.3.0 have such files.
func interruptImport(i *keywardtest.Installation) {
	i.T.Helper()
	files := func() int {
		all, err := filepath.Glob(filepath.Join(i.Data, "backups", "*.sealed"))
		if err != nil {
			i.T.Fatal(err)
		}
		return len(all)
	}
	before := files()
	if before == 0 {
		return
	}
	i.Launch()
	i.Await("the first backup in the database", func() bool { return files() < before })
	i.KillUp()
	i.T.Logf("killed with %d of %d backups left to import", files(), before)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// run runs a command that must succeed.
func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}
