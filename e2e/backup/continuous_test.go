//go:build long

package backup

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/backup"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/storage/postgrestest"
)

// destination is where an installation's full and continuous backups go.
type destination struct {
	exposureClient
	dir     string // the working directory
	to      string
	storage *backup.Storage
	origin  string // the flags that select a multi-node installation
}

func newDestination(c exposureClient, server *s3test.Server) *destination {
	d := &destination{exposureClient: c, dir: c.t.TempDir(), to: c.t.TempDir(), storage: new(backup.Storage)}
	if server != nil {
		d.to = "s3://backups/prod"
		d.storage.S3Config = server.ConfigFile
	}
	d.sh("umask 077; openssl rand -hex 16 >paper")
	return d
}

func (d *destination) flags() string {
	if d.storage.S3Config == "" {
		return " --passphrase-file paper"
	}
	return " --passphrase-file paper --s3-config=" + d.storage.S3Config
}

func (d *destination) backupCommand() string {
	return "keyward admin backup --keep 2 --to " + d.to + d.origin + d.flags()
}

func (d *destination) sh(script string) string {
	d.t.Helper()
	return strings.TrimSpace(d.Shell(d.dir, script, ""))
}

// startJob returns a function that kills the job.
func (d *destination) startJob() (kill func()) {
	job := exec.Command("bash", "-c", "exec "+d.backupCommand()+" --continuous")
	job.Dir = d.dir
	job.Env = append(d.Env(), "TMPDIR="+d.dir)
	job.Stderr = logs.Capture(d.t, "the continuous backup")
	must.Do(d.t, job.Start())

	kill = func() {
		_ = job.Process.Signal(syscall.SIGKILL) // it may be called twice
		_ = job.Wait()
	}
	d.t.Cleanup(kill)
	return kill
}

func (d *destination) files(subdirectory string) []string {
	paths, _ := d.storage.List(d.t.Context(), backup.Join(d.to, subdirectory)) // it may not exist yet
	return slices.DeleteFunc(paths, func(path string) bool { return !backup.IsFileName(path) })
}

func (d *destination) newest() string { return slices.Max(append(d.files(backup.ContinuousDir), "")) }

// saves calls change, and returns the continuous backup that follows it.
func (d *destination) saves(change func()) string {
	d.t.Helper()
	before := d.newest()
	change()
	d.await("a continuous backup", func(e diagnosis.Exposure) bool { return d.newest() != before && e.Keys == 0 })
	return d.newest()
}

// runOnce writes a continuous backup without the usual delay. It ends the job only after the server
// has recorded the file.
func (d *destination) runOnce() string {
	d.t.Helper()
	before := d.recorded()
	defer d.startJob()()

	d.Await("a continuous backup", func() bool { return d.recorded() != before })
	return d.recorded()
}

// recorded returns the path of the newest backup that the server knows, or "".
func (d *destination) recorded() (path string) {
	d.open(installation.Read, func(i *installation.Installation) {
		for _, file := range must.Get(i.NewestBackup(d.t.Context())).Files {
			path = file.Path
		}
	})
	return path
}

func (d *destination) restore(from string) *keywardtest.Installation {
	d.t.Helper()
	data := filepath.Join(d.t.TempDir(), "data")
	seal := " --seal-key " + filepath.Join(data, "seal.key") // nodes have no default one
	d.t.Log(d.sh("keyward admin restore " + from + " --data " + data + seal + d.flags() + " 2>&1"))
	return keywardtest.Start(d.t, keywardtest.Options{Data: data})
}

func TestContinuousBackupsOutlastBucketOutage(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	d := newDestination(startExposure(t, "--empty", "--dev"), server)
	key := apitest.CreateKey(t, d.Installation)
	d.sh("keyward admin trail deliver; for night in 1 2 3; do " + d.backupCommand() + "; done")
	d.saves(func() { d.startJob() })

	server.Down()
	stopLoad := apitest.Load(t, d.Installation, *key, 1)
	sealed := apitest.EncryptText(t, d.Installation, apitest.CreateKey(t, d.Installation))
	d.await("the job's error", func(e diagnosis.Exposure) bool { return e.Error != "" && e.Keys == 1 })
	stopLoad()

	d.sh("keyward clock advance 20m; keyward admin trail deliver")
	if _, check := d.doctor(""); check.State != diagnosis.StateAtRisk {
		t.Errorf("after 20 minutes: %+v", check)
	}
	d.sh(`curl -s "$AWS_ENDPOINT_URL/metrics" | awk '$1 == "keyward_backup_unsaved_age_seconds" && $2 >= 1200' | grep .`)

	server.Up()
	d.await("the job to catch up", func(e diagnosis.Exposure) bool { return e.Error == "" && e.Keys == 0 })
	if full := d.files(""); len(full) != 2 {
		t.Errorf("--keep 2 has left %v", full)
	}
	keywardtest.WantTexts(t, d.sh("keyward admin locate-key "+*key+" --s3-config "+server.ConfigFile), d.newest())

	restored := d.restore(d.to)
	apitest.CheckDecrypts(t, restored, sealed)
	if callers := apitest.Callers(t, restored, "CreateKey"); len(callers) != 1 {
		t.Errorf("%d CreateKey events, want the one in the full backup", len(callers))
	}
	restored.Shell(d.dir, "keyward admin trail deliver; keyward admin trail verify", "")
}

func TestBucketCredentials(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	d := newDestination(startExposure(t, "--empty"), server)

	d.sh(`umask 077; cp ` + server.ReadOnlyConfigFile + ` read-only
		sed "s/ID=writer/ID=$AWS_ACCESS_KEY_ID/" ` + server.ConfigFile + ` >own`)
	d.storage.S3Config = "own"
	keywardtest.WantTexts(t, d.sh("fails "+d.backupCommand()+" 2>&1"), backup.ErrOwnCredentials.Error())

	d.storage.S3Config = filepath.Join(d.dir, "read-only")
	d.sh("fails " + d.backupCommand() + " --close; keyward admin ready")

	d.startJob()
	d.await("the job's error", func(e diagnosis.Exposure) bool { return e.Error != "" })
	d.saves(func() { d.sh("cp " + server.ConfigFile + " read-only") })
}

// TestContinuousRetention tests the wiring of the job's cleanup. Package backup tests its decisions.
func TestContinuousRetention(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t), nil)
	exampletest.AwaitBothHSMs(t, d.Installation)
	term := exampletest.NewTerminal(t, d.Installation, t.TempDir())
	term.Run("admin cloudhsm-cli user create --username app --role crypto-user --password password1")
	before := len(clusterBackups(t, d.Installation))

	// The first file stays to undo accidents, and so does another one if a quarter hour ends.
	d.runOnce()
	older := []string{d.runOnce(), d.runOnce()}
	saved := []string{d.alone(older[0]), d.alone(older[1])}

	term.Run("as app key generate-symmetric aes --key-length-bytes 32 --label brief")
	only := d.runOnce()
	term.Run("as app key delete --filter attr.label=brief")
	for range 3 {
		exampletest.CreateKey(t, d.Installation)
		d.runOnce()
	}

	// The job decides about the newest files first. Once it has removed an older one, it has spared this one.
	for n, path := range older {
		must.Do(t, os.RemoveAll(path), os.Link(saved[n], path))
	}
	d.startJob()
	d.Await("the pruning", func() bool {
		left := d.files(backup.ContinuousDir)
		return !slices.Contains(left, older[0]) || !slices.Contains(left, older[1])
	})

	restored := d.restore(only)
	exampletest.AwaitBothHSMs(t, restored)
	exampletest.NewTerminal(t, restored, t.TempDir()).Expect("as app key list", "brief")

	if after := len(clusterBackups(t, d.Installation)); after != before {
		t.Errorf("%d cluster backups became %d", before, after)
	}
}

func TestUsageWritesNoContinuousBackup(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty", "--dev"), nil)
	key := apitest.CreateKey(t, d.Installation)
	before := d.restart(`SELECT 1`)
	d.saves(func() { d.startJob() })

	for range 6 {
		must.Do(t, apitest.RoundTrip(t.Context(), d.KMS(), *key, []byte("text")))
		must.Get(sts.NewFromConfig(d.Config()).GetSessionToken(t.Context(), &sts.GetSessionTokenInput{}))
		d.sh("keyward clock advance 10m; keyward admin trail deliver")
	}
	if files := d.files(backup.ContinuousDir); len(files) != 1 {
		t.Errorf("the job wrote %v", files)
	}
	if e := d.restart(`SELECT 1`); e.Material != before.Material || e.State != before.State {
		t.Errorf("a backup would follow, because %+v became %+v", before, e)
	}

	// The job follows the restarted server. Without a full backup, the audit log begins anew.
	var sealed []byte
	d.saves(func() { sealed = apitest.EncryptText(t, d.Installation, apitest.CreateKey(t, d.Installation)) })
	restored := d.restore(d.to)
	apitest.CheckDecrypts(t, restored, sealed)
	restored.Shell(d.dir, "keyward admin trail deliver; keyward admin trail verify", "")
}

// TestBorrowedEvents combines files between which the audit log's signing key was replaced.
func TestBorrowedEvents(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty", "--dev"), nil)
	apitest.CreateKey(t, d.Installation)
	const digest = "keyward clock advance 2h; keyward admin trail deliver\n"

	full := d.sh(d.backupCommand())
	d.sh(digest + d.backupCommand() + " --event-days 0\n" + digest + "keyward admin replace-secrets --without-rotation")
	continuous := d.runOnce()
	keywardtest.WantTexts(t, d.sh("keyward admin restore --check "+d.to+d.flags()+" 2>&1"), full, continuous)

	restored := d.restore(d.to)
	restored.Shell(d.dir, "keyward admin trail deliver; keyward admin trail verify", "")
}

func TestContinuousBackupsOfNodes(t *testing.T) {
	t.Parallel()
	config := installation.Config{Database: postgrestest.Database(t, "")}
	nodes := keywardtest.Nodes(t, config.Database, 2, keywardtest.Options{})
	d := newDestination(exposureClient{t, nodes[0], config}, nil)
	d.origin = " " + d.sh(`printf -- '--database %q --seal-key %q' "$DATABASE" "$SEAL_KEY"`)

	apitest.CreateKey(t, nodes[1])
	d.sh(d.backupCommand())
	d.startJob()
	d.startJob()
	d.Await("both jobs", func() bool { return len(d.files(backup.ContinuousDir)) >= 2 })

	sealed := apitest.EncryptText(t, nodes[1], apitest.CreateKey(t, nodes[1]))
	d.Await("the key's backup", func() bool {
		return d.sh("{ keyward admin restore --check --json "+d.to+d.flags()+" || true; } | jq .open") == "2"
	})

	restored := d.restore(d.to)
	apitest.CheckDecrypts(t, restored, sealed)
	if callers := apitest.Callers(t, restored, "CreateKey"); len(callers) != 1 {
		t.Errorf("%d CreateKey events, want the one in the full backup", len(callers))
	}
}

// TestContinuousBackupAfterAnUpgrade restores before the new version has made a full backup.
func TestContinuousBackupAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposureOf(t, keywardtest.LastReleaseBinary(t), "--empty"), nil)
	apitest.CreateKey(t, d.Installation)
	d.sh(d.backupCommand())

	d.Stop()
	d.Binary = keywardtest.CompatibleBinary(t)
	d.Up()
	sealed := apitest.EncryptText(t, d.Installation, apitest.CreateKey(t, d.Installation))
	d.runOnce()

	restored := d.restore(d.to)
	apitest.CheckDecrypts(t, restored, sealed)
	if callers := apitest.Callers(t, restored, "CreateKey"); len(callers) != 1 {
		t.Errorf("%d CreateKey events, want the one in the full backup", len(callers))
	}
}
