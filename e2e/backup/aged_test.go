//go:build long

package backup

import (
	"database/sql"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

func clusterBackups(t *testing.T, i *keywardtest.Installation) map[string]hsmtypes.BackupState {
	states := make(map[string]hsmtypes.BackupState)
	for _, b := range must.Get(i.CloudHSM().DescribeBackups(t.Context(), nil)).Backups {
		states[*b.BackupId] = b.BackupState
	}
	return states
}

// age changes the cluster, advances the clock, and returns the ID of the next daily backup.
func (d *destination) age(period string) (id string) {
	d.t.Helper()
	exampletest.CreateKey(d.t, d.Installation)
	before := clusterBackups(d.t, d.Installation)
	d.sh("keyward clock advance " + period)

	d.Await("the daily cluster backup", func() bool {
		for candidate, state := range clusterBackups(d.t, d.Installation) {
			if before[candidate] == "" && state == hsmtypes.BackupStateReady {
				id = candidate
			}
		}
		return id != ""
	})
	return id
}

// writeContinuous returns the first file of a new job, even if it has problems.
func (d *destination) writeContinuous() string {
	d.t.Helper()
	before := d.newest()
	defer d.startJob()()

	d.Await("a continuous backup", func() bool { return d.newest() != before })
	return d.newest()
}

// alone returns a copy of a local file without any neighbours.
func (d *destination) alone(path string) string {
	copied := filepath.Join(d.t.TempDir(), filepath.Base(path))
	must.Do(d.t, os.Link(path, copied))
	return copied
}

// borrowed returns what a check of a continuous backup takes from full ones, and what it lacks.
func (d *destination) borrowed(args string) (files, missing []string) {
	d.t.Helper()
	var report struct {
		Borrowed *struct{ Files, Missing []string }
	}
	out := d.sh("keyward admin restore --check --json " + args + d.flags() + " || true")

	if must.Do(d.t, json.Unmarshal([]byte(out), &report)); report.Borrowed == nil {
		d.t.Fatalf("the check has failed: %s", out)
	}
	return report.Borrowed.Files, report.Borrowed.Missing
}

func TestRestoreBorrowsClusterBackups(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *destination{
		"SQLite and a bucket": func(t *testing.T) *destination {
			return newDestination(startExposure(t, "--dev"), s3test.Start(t))
		},
		"PostgreSQL": func(t *testing.T) *destination {
			i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev", "--database", postgrestest.Database(t, "")}})
			return newDestination(exposureClient{t, i, installation.Config{Data: i.Data}}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testBorrowing(t, start(t))
		})
	}
}

// testBorrowing loses the material of a KMS key and an application's key a month before the host.
func testBorrowing(t *testing.T, d *destination) {
	exampletest.AwaitBothHSMs(t, d.Installation)
	term := exampletest.NewTerminal(t, d.Installation, t.TempDir())
	key := exampletest.CreateKey(t, d.Installation)
	sealed := apitest.EncryptText(t, d.Installation, key)

	term.Run(`admin cloudhsm-cli user create --username app --role crypto-user --password password1
		as app key generate-symmetric aes --key-length-bytes 32 --label brief`)
	oldest := d.age("1d")
	term.Run("as app key delete --filter attr.label=brief")
	deleted := d.age("1d")
	d.age("1d")
	term.DeleteMaterial(term.Describe(key))
	d.age("30d")

	// The records change after the full backup, but their contents do not.
	full := d.sh(d.backupCommand())
	must.Get(d.CloudHSM().DeleteBackup(t.Context(), &cloudhsmv2.DeleteBackupInput{BackupId: &deleted}))
	d.sh("keyward admin rotate-root-key")
	continuous := d.writeContinuous()
	want := clusterBackups(t, d.Installation)
	d.Kill()

	for _, flag := range []string{"", " --without-events"} {
		if files, missing := d.borrowed(continuous + flag); !slices.Equal(files, []string{full}) || len(missing) > 0 {
			t.Errorf("the check%s borrows from %v, and lacks %v", flag, files, missing)
		}
	}

	repair := func() *keywardtest.Installation {
		restored := d.restore(continuous)
		exampletest.AwaitBothHSMs(t, restored)
		cluster := *exampletest.Cluster(t, restored).ClusterId
		t.Log(exampletest.NewTerminal(t, restored, t.TempDir()).Run("admin admin restore-keys --cluster " + cluster))

		restored.Await("the key", func() bool { return apitest.RoundTrip(t.Context(), restored.KMS(), *key, []byte("a")) == nil })
		apitest.CheckDecrypts(t, restored, sealed)
		return restored
	}

	restored := repair()
	got := clusterBackups(t, restored)
	maps.DeleteFunc(got, func(id string, _ hsmtypes.BackupState) bool { return want[id] == "" })
	if !maps.Equal(got, want) {
		t.Errorf("restored %v, want %v", got, want)
	}

	term = exampletest.NewTerminal(t, restored, t.TempDir())
	restored.Await("the list of the old backup's keys", func() bool {
		return term.Run(`{ keyward admin locate-key --label brief --json || true; } |
			jq -j '.Places[] | select(.ID == "`+oldest+`").Finding'`) == "has"
	})
	term.Expect("as app key list --cluster-id "+term.Clone(oldest), "brief")
	restored.Shell(d.dir, "keyward admin backup --check --to . --passphrase-file paper", "")
	restored.Stop()

	// The KMS key still exists, so its only material does not depend on the full backup.
	if d.storage.S3Config == "" {
		must.Do(t, os.Remove(full))
	} else {
		must.Do(t, must.Get(d.storage.Bucket(d.to)).Remove(t.Context(), filepath.Base(full)))
	}
	if _, missing := d.borrowed(continuous); !slices.Contains(missing, oldest) {
		t.Errorf("without the full backup, the check lacks only %v", missing)
	}
	if state := clusterBackups(t, repair())[oldest]; state != "" {
		t.Errorf("%s is %s without its contents", oldest, state)
	}
}

// The corrupted record may be that of the latest backup, so any other one may be needed.
func TestNothingIsOmittedBesideCorruptedRecord(t *testing.T) {
	t.Parallel()
	keywardtest.EditsRecords(t)
	d := newDestination(startExposure(t, "--dev"), nil)
	exampletest.AwaitBothHSMs(t, d.Installation)
	old := d.age("1d")
	corrupted := d.age("1d")
	d.sh(d.backupCommand())

	d.restart(`UPDATE backup SET version = version + 1 WHERE id = '` + corrupted + `'`)
	exampletest.AwaitBothHSMs(t, d.Installation)
	d.sh("keyward admin restore --data copy " + d.alone(d.writeContinuous()) + d.flags())

	var parts int
	must.Do(t, sqlite.Read(installation.Dir(d.dir+"/copy").DatabasePath(), func(db *sql.DB) error {
		const query = `SELECT count(DISTINCT id) FROM backup_part WHERE id IN (?, ?)`
		return db.QueryRow(query, old, corrupted).Scan(&parts)
	}))
	if parts != 2 {
		t.Errorf("the file has the contents of %d of the 2 cluster backups", parts)
	}
}

// A key with the ID of a KMS key's material looks like that material, but decrypts nothing.
func TestSubstituteDoesNotHideMaterial(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--dev"), nil)
	exampletest.AwaitBothHSMs(t, d.Installation)
	term := exampletest.NewTerminal(t, d.Installation, t.TempDir())
	key := term.Describe(exampletest.CreateKey(t, d.Installation))
	spare := d.age("1d")
	d.age("1d")
	d.sh(d.backupCommand())
	holders := clusterBackups(t, d.Installation)

	term.AsKmsuser(key.CustomKeyStoreId, `
		id=$(as kmsuser key list --verbose --filter attr.label=`+*key.Arn+` | grep '"id"' | grep -o '0x[0-9a-f]*')
		as kmsuser key delete --filter attr.id=$id
		as kmsuser key generate-symmetric aes --key-length-bytes 32 --label substitute \
			--attributes id=$id encrypt=true decrypt=true`)

	for _, lender := range []string{"before", "after"} {
		_, missing := d.borrowed(d.alone(d.writeContinuous()))
		included := maps.Clone(holders)
		maps.DeleteFunc(included, func(id string, _ hsmtypes.BackupState) bool { return slices.Contains(missing, id) })

		if len(included) == 0 || included[spare] != "" {
			t.Errorf("with a full backup from %s the substitution, the file has %v of %v", lender, included, holders)
		}
		d.age("1d")
		d.sh(d.backupCommand())
	}
}
