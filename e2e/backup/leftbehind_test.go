//go:build long

package backup

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/keywardtest/typist"
)

type listedBackup struct {
	Path string
	Keys int
}

// checkResult is the result of "admin restore --check --json".
type checkResult struct {
	Status     int
	Open       int
	Unusable   []string
	LeftBehind struct{ Newer, Diverged, Unexamined, Unlisted []listedBackup }
}

func (d *destination) check(path string) (result checkResult) {
	d.t.Helper()
	out := d.sh("status=0; keyward admin restore --check --json " + path + d.flags() +
		` >report || status=$?; jq ".status = $status" report`)

	must.Do(d.t, json.Unmarshal([]byte(out), &result))
	return result
}

// wantLeftBehind requires that a check and a restore succeed, and report exactly these files.
func (d *destination) wantLeftBehind(path string, newer, diverged, unexamined []listedBackup) {
	d.t.Helper()
	got := d.check(path)
	left := got.LeftBehind

	same := slices.Equal(left.Newer, newer) && slices.Equal(left.Diverged, diverged) &&
		slices.Equal(left.Unexamined, unexamined)
	if !same || got.Status != 0 || len(left.Unlisted) > 0 {
		d.t.Errorf("%s: got %+v, want %v, %v and %v", path, got, newer, diverged, unexamined)
	}

	said := d.sh("rm -rf copy; keyward admin restore --data copy " + path + d.flags() + " 2>&1")
	for _, file := range slices.Concat(newer, diverged, unexamined) {
		keywardtest.WantTexts(d.t, said, file.Path)
	}
}

func TestRestoreReportsNewerBackups(t *testing.T) {
	t.Parallel()

	for name, start := range map[string]func(testing.TB) *s3test.Server{
		"directory": func(testing.TB) *s3test.Server { return nil },
		"bucket":    s3test.Start,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := start(t)
			d := newDestination(startExposure(t, "--empty"), server)

			first := d.sh(d.backupCommand())
			d.runOnce()
			apitest.CreateKey(t, d.Installation)
			continuous := d.runOnce()

			d.wantLeftBehind(first, []listedBackup{{continuous, 1}}, nil, nil)
			d.wantLeftBehind(continuous, nil, nil, nil)

			// The root key of the earlier files does not decrypt the next one.
			apitest.CreateKey(t, d.Installation)
			second := d.sh("keyward admin rotate-root-key >&2; " + d.backupCommand())
			if server != nil {
				d.storage.S3Config = server.ReadOnlyConfigFile
			}

			d.wantLeftBehind(continuous, []listedBackup{{second, 2}}, nil, nil)
			d.wantLeftBehind(d.to+"/continuous", []listedBackup{{second, 2}}, nil, nil)
			d.wantLeftBehind(d.to, nil, nil, nil)
		})
	}
}

func TestRestoreReportsOtherBackups(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty"), nil)
	first := d.sh(d.backupCommand())

	// Neither other files nor a copy are worth a warning.
	d.sh("echo notes >" + d.to + "/notes; cp " + first + " " + d.to + "/copy.kwb")
	d.wantLeftBehind(first, nil, nil, nil)

	// The rehearsal's file has the later date, but does not descend from the second one.
	rehearsal := d.restore(first)
	apitest.CreateKey(t, d.Installation)
	second := d.sh(d.backupCommand())
	rehearsed := strings.TrimSpace(rehearsal.Shell(d.dir, d.backupCommand(), ""))

	d.wantLeftBehind(second, nil, []listedBackup{{rehearsed, 0}}, nil)
	d.wantLeftBehind(rehearsed, nil, []listedBackup{{second, 1}}, nil)
	must.Do(t, os.Remove(rehearsed))

	locked := d.sh(`umask 077; openssl rand -hex 16 >other; keyward admin rotate-root-key >&2
		keyward admin backup --passphrase-file other --to ` + d.to)
	d.wantLeftBehind(second, nil, nil, []listedBackup{{locked, 0}})

	// The seal opens the named file. A question about the other installation's would stay unanswered.
	other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	foreign := strings.TrimSpace(other.Shell(d.dir, d.backupCommand(), ""))
	screen := interact(t, d.Installation, d.dir, "keyward admin restore --check "+second)
	keywardtest.WantTexts(t, screen, locked, foreign)
}

func TestRestoreWithoutPermissionToList(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty"), nil)
	file := d.sh(d.backupCommand())

	// Without these capabilities, root is subject to permissions too.
	var got checkResult
	out := d.sh(`chmod 0100 ` + d.to + `; trap 'chmod 0700 ` + d.to + `' EXIT
		((UID)) || limit='setpriv --bounding-set=-dac_override,-dac_read_search'
		${limit-} keyward admin restore --check --json ` + file + d.flags())

	must.Do(t, json.Unmarshal([]byte(out), &got))
	if !slices.Equal(got.LeftBehind.Unlisted, []listedBackup{{d.to, 0}}) {
		t.Errorf("the directory was not reported: %s", out)
	}
}

func TestCorruptedFullBackup(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty"), nil)

	d.sh(d.backupCommand())
	d.Await("the next second", laterSecond())
	full := d.sh(d.backupCommand())
	d.Await("the next second", laterSecond())
	sealed := apitest.EncryptText(t, d.Installation, apitest.CreateKey(t, d.Installation))
	continuous := d.runOnce()

	if got := d.check(d.to); got.Status != 0 {
		t.Fatalf("the intact directory: %+v", got)
	}

	// The damage reaches the events, then the lineage, and then the whole file.
	for _, size := range []string{"-100", "3000", "0"} {
		d.sh("truncate --size=" + size + " " + full)

		got := d.check(d.to)
		if got.Status != 1 || got.Open != 1 || !slices.Equal(got.Unusable, []string{full}) {
			t.Errorf("size %s, the directory: %+v", size, got)
		}
		if got := d.check(continuous); got.Status != 0 || !slices.Equal(got.Unusable, []string{full}) {
			t.Errorf("size %s, the file: %+v", size, got)
		}

		said := d.sh("rm -rf copy; keyward admin restore --data copy " + d.to + d.flags() + " 2>&1")
		keywardtest.WantTexts(t, said, full)
	}
	apitest.CheckDecrypts(t, d.restore(d.to), sealed)

	// A corrupted file with a later date may have newer keys, so the operator has to choose.
	d.Await("the next second", laterSecond())
	d.sh("truncate --size=3000 " + d.sh(d.backupCommand()))
	d.sh("fails keyward admin restore --data none " + d.to + d.flags())
}

// laterSecond returns a condition after which a new backup has a later date in its name.
func laterSecond() func() bool {
	next := time.Now().Add(time.Second)
	return func() bool { return time.Now().After(next) }
}

func TestRestoreAsksAgainForPassphrase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Shell(dir, directoryPrelude+`cp "$(backup)" b.kwb; keyward admin rotate-root-key; backup`, "")

	const question = "Passphrase"
	interact(t, i, dir, "keyward admin restore b.kwb --data restored",
		question, "short", question, "a mistyped passphrase", question, recoveryPassphrase)
	interact(t, i, dir, "keyward admin restore all --check --data none",
		question, "a mistyped passphrase", question, recoveryPassphrase)

	// The typed passphrase also opens a newer backup, which has another root key.
	interact(t, i, dir, `mv b.kwb all; keyward admin restore all/b.kwb --check --data none --json >report &&
		jq -e '.leftBehind.newer | length == 1' report`, question, recoveryPassphrase)

	interact(t, i, dir, "fails keyward admin restore all --data none && test ! -e none",
		question, "one", question, "two", question, "three")
}

// TestOlderFileSample compares the manual's sample with the end of the real output.
func TestOlderFileSample(t *testing.T) {
	t.Parallel()
	const page = "../../docs/operations/restore.md"

	d := newDestination(startExposure(t, "--empty"), nil)
	for range 3 {
		apitest.CreateKey(t, d.Installation)
	}
	full := d.sh(d.backupCommand())
	apitest.CreateKey(t, d.Installation)
	d.runOnce()

	script := keywardtest.Script(keywardtest.Blocks(t, page, "restore-older", "sh"))
	script = strings.NewReplacer("/mnt/backups/FILE", full, "backup-passphrase", "paper").Replace(script)
	output := strings.NewReplacer(d.to, "/mnt/backups", "-file paper", "-file backup-passphrase").
		Replace(d.sh("exec 2>&1\n" + script))
	typist.WantSample(t, output, page, "restore-older")
}
