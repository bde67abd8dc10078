//go:build long

package backup

import (
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

const exposureRun = "ABCDEFGH23"

// exposureClient makes the calls of the continuous backup job, without writing files.
type exposureClient struct {
	t *testing.T
	*keywardtest.Installation
	config installation.Config
}

func startExposure(t *testing.T, args ...string) exposureClient {
	t.Helper()
	return startExposureOf(t, keywardtest.Binary(t), args...)
}

func startExposureOf(t *testing.T, binary string, args ...string) exposureClient {
	t.Helper()
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: args})
	c := exposureClient{t, i, installation.Config{Data: i.Data}}
	c.await("the first scan", func(e diagnosis.Exposure) bool { return e.Material != "" })
	return c
}

func (c exposureClient) call(name string, in any) {
	c.t.Helper()
	must.Do(c.t, operatorclient.New(c.Config()).Call(c.t.Context(), name, in, nil))
}

func (c exposureClient) begin(number int64) {
	c.call("BeginContinuousBackup", &operator.BeginContinuousBackupInput{
		Run: new(exposureRun), Number: &number, Place: new("s3://bucket/prefix"),
	})
}

func (c exposureClient) end(number int64) {
	c.call("EndContinuousBackup", &operator.EndContinuousBackupInput{Run: new(exposureRun), Number: &number})
}

func (c exposureClient) backUp(number int64) {
	c.t.Helper()
	c.begin(number)
	c.call("BackUpClusters", &operator.BackUpClustersInput{Checkpoints: new(true)})
	c.end(number)
	c.wantKeys(0)
}

func (c exposureClient) open(mode installation.Mode, use func(*installation.Installation)) {
	i := must.Get(installation.Open(c.t.Context(), c.config, installation.Options{Mode: mode}))
	use(i)
	must.Do(c.t, i.Close())
}

func (c exposureClient) read() (e diagnosis.Exposure) {
	c.open(installation.Read, func(i *installation.Installation) { e = must.Get(i.Exposure(c.t.Context())) })
	return e
}

func (c exposureClient) await(what string, reached func(diagnosis.Exposure) bool) (e diagnosis.Exposure) {
	c.t.Helper()
	wait.Success(c.t, 2*time.Minute, what, func() error {
		if e = c.read(); !reached(e) {
			return fmt.Errorf("the exposure is %+v", e)
		}
		return nil
	})
	return e
}

func (c exposureClient) awaitKeys(keys int) diagnosis.Exposure {
	c.t.Helper()
	return c.await(fmt.Sprint(keys, " unsaved keys"), func(e diagnosis.Exposure) bool { return e.Keys == keys })
}

func (c exposureClient) wantKeys(keys int) diagnosis.Exposure {
	c.t.Helper()
	e := c.read()
	if e.Keys != keys || e.Since.IsZero() != (keys == 0) {
		c.t.Fatalf("the exposure is %+v, want %d keys", e, keys)
	}
	return e
}

// restart runs a statement while the server is down, and waits for a complete scan.
func (c exposureClient) restart(statement string) diagnosis.Exposure {
	c.Stop()
	db := must.Get(sql.Open("sqlite", installation.Dir(c.Data).DatabasePath()))
	must.Get(db.Exec(statement))
	must.Get(db.Exec(`DELETE FROM setting WHERE name = 'backup exposure'`))
	must.Do(c.t, db.Close())

	c.Up()
	return c.await("a scan", func(e diagnosis.Exposure) bool { return e.Material != "" })
}

func (c exposureClient) doctor(flags string) (status string, check diagnosis.Check) {
	return c.doctorCheck(diagnosis.CheckExposure, flags)
}

// doctorCheck returns the doctor's status and one of its checks of the installation.
func (c exposureClient) doctorCheck(name, flags string) (status string, check diagnosis.Check) {
	var report struct {
		Status       string
		Installation []diagnosis.Check
	}
	out := c.Shell(c.t.TempDir(), "keyward doctor --json "+flags+" 2>/dev/null || true", "")
	must.Do(c.t, json.Unmarshal([]byte(out), &report))

	for _, found := range report.Installation {
		if found.Name == name {
			check = found
		}
	}
	return report.Status, check
}

func TestExposureNoticesKeyMaterial(t *testing.T) {
	t.Parallel()
	c := startExposure(t, "--empty", "--dev")
	ctx := t.Context()

	var key *string
	for n, change := range []func(){
		func() { key = apitest.CreateKey(t, c.Installation) },
		func() { must.Get(c.KMS().RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: key})) },
		func() { importKey(t, c.Installation) },
		func() {
			key = must.Get(c.KMS().CreateKey(ctx, &kms.CreateKeyInput{MultiRegion: new(true)})).KeyMetadata.KeyId
		},
		func() {
			must.Get(c.KMS().ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: key, ReplicaRegion: new("eu-west-3")}))
		},
	} {
		before := c.read()
		change()
		if c.awaitKeys(1).Material == before.Material {
			t.Errorf("change %d did not change the token", n)
		}
		c.backUp(int64(n))
	}

	for _, command := range []string{"seal add --new-seal-key second.key", "rotate-root-key"} {
		before := c.read()
		c.Shell(t.TempDir(), "keyward admin "+command, "")
		c.await(command, func(e diagnosis.Exposure) bool { return e.Material != before.Material })
	}
	c.restart(`SELECT 1`)
	c.wantKeys(0) // the rotation has re-encrypted the same material
}

func TestExposureIgnoresUsage(t *testing.T) {
	t.Parallel()
	c := startExposure(t, "--empty")
	ctx := t.Context()
	key := apitest.CreateKey(t, c.Installation)
	before := c.restart(`SELECT 1`)

	apitest.EncryptText(t, c.Installation, key)
	must.Get(sts.NewFromConfig(c.Config()).GetSessionToken(ctx, &sts.GetSessionTokenInput{}))
	c.backUp(1)
	if e := c.restart(`SELECT 1`); e.Material != before.Material || e.State != before.State {
		t.Fatalf("%+v became %+v", before, e)
	}

	for _, change := range []func(){
		func() { must.Get(c.KMS().DisableKey(ctx, &kms.DisableKeyInput{KeyId: key})) },
		func() {
			must.Get(iam.NewFromConfig(c.Config()).CreateUser(ctx, &iam.CreateUserInput{UserName: new("alice")}))
		},
	} {
		state := c.read().State
		change()
		e := c.await("a new state", func(e diagnosis.Exposure) bool { return e.State != state })
		if e.Material != before.Material {
			t.Errorf("the material token changed without new material")
		}
	}
}

func TestExposureOfOverlappingBackupsOnNodes(t *testing.T) {
	t.Parallel()
	config := installation.Config{Database: postgrestest.Database(t, "")}
	nodes := keywardtest.Nodes(t, config.Database, 2, keywardtest.Options{})
	a := exposureClient{t, nodes[0], config}
	b := exposureClient{t, nodes[1], config}

	nightly := rand.Text()
	apitest.CreateKey(t, a.Installation)
	first := a.awaitKeys(1)
	a.call("BeginBackup", &operator.BeginBackupInput{FileId: &nightly})
	apitest.CreateKey(t, b.Installation)
	a.awaitKeys(2)
	a.begin(7)
	apitest.CreateKey(t, b.Installation)
	b.begin(5) // never ends

	b.end(7)
	second := a.awaitKeys(1)
	b.call("EndBackup", &operator.EndBackupInput{FileId: &nightly})
	if last := a.awaitKeys(1); !second.Since.After(first.Since) || last.Since.Before(second.Since) {
		t.Errorf("Since went from %v to %v and %v", first.Since, second.Since, last.Since)
	}

	a.open(installation.Read, func(i *installation.Installation) {
		runs := must.Get(i.ContinuousRuns(t.Context()))
		files := must.Get(i.Backups().Files(t.Context()))
		place := operator.BackupFile{Removed: true, Place: "s3://bucket/prefix"}
		if runs[exposureRun] != 7 || len(files) != 2 || !slices.Contains(files, place) {
			t.Errorf("the runs are %v, and the files %v", runs, files)
		}
	})
}

func TestExposureOfHSMKeys(t *testing.T) {
	t.Parallel()
	c := startExposure(t)
	exampletest.AwaitBothHSMs(t, c.Installation)
	listed := func() int {
		return len(must.Get(c.CloudHSM().DescribeBackups(t.Context(), &cloudhsmv2.DescribeBackupsInput{})).Backups)
	}
	term := exampletest.NewTerminal(t, c.Installation, t.TempDir())
	term.Run("admin cloudhsm-cli user create --username app --role crypto-user --password password1")
	c.backUp(0)
	before := listed()

	for n := range int64(3) {
		term.Run("as app key generate-symmetric aes --key-length-bytes 32 --label mine")
		c.awaitKeys(1)
		c.backUp(n + 1)
		term.Run("as app key delete --filter attr.label=mine")
	}

	c.begin(4)
	exampletest.CreateKey(t, c.Installation)
	c.end(4)
	c.awaitKeys(1) // it is both in the database and in the HSMs
	c.backUp(5)
	c.backUp(6)
	if after := listed(); after != before {
		t.Errorf("%d cluster backups became %d", before, after)
	}

	// Nightly and continuous backups must not block each other.
	exampletest.CreateKey(t, c.Installation)
	var calls sync.WaitGroup
	for _, checkpoints := range []bool{true, false, true} {
		calls.Go(func() {
			in := operator.BackUpClustersInput{Checkpoints: &checkpoints}
			var out operator.BackUpClustersOutput
			err := operatorclient.New(c.Config()).Call(t.Context(), "BackUpClusters", &in, &out)
			if err != nil || !*out.Clusters[0].Complete {
				t.Errorf("with Checkpoints=%t, the backup is incomplete: %v", checkpoints, err)
			}
		})
	}
	calls.Wait()
}

func TestExposureIsRebuilt(t *testing.T) {
	t.Parallel()
	keywardtest.EditsRecords(t)
	c := startExposure(t, "--empty")

	apitest.CreateKey(t, c.Installation)
	c.call("BeginBackup", &operator.BeginBackupInput{FileId: new(rand.Text())})
	c.call("EndBackup", &operator.EndBackupInput{}) // as in 0.7.0
	c.wantKeys(0)
	apitest.CreateKey(t, c.Installation)
	before := c.awaitKeys(1)

	for _, statement := range []string{
		`DELETE FROM setting WHERE name LIKE 'backup exposure%'`, // as after an upgrade
		`UPDATE setting SET value = x'00' WHERE name LIKE 'backup exposure%'`,
		`UPDATE kms_key SET details = 'corrupted'`,
	} {
		if e := c.restart(statement); e.Keys != 1 || !e.Since.Equal(before.Since) {
			t.Errorf("after %s, %+v became %+v", statement, before, e)
		}
	}
	apitest.CreateKey(t, c.Installation)
	c.awaitKeys(2)

	c.call("ReportContinuousBackups", &operator.ReportContinuousBackupsInput{Expected: new(true)})
	c.Stop()
	c.open(installation.Change, func(i *installation.Installation) { must.Do(t, i.ResetExposure(t.Context())) })
	c.Up()
	e := c.await("a scan", func(e diagnosis.Exposure) bool { return e.Material != "" })
	if e.Keys != 0 || e.Continuous {
		t.Errorf("after a reset, the exposure is %+v", e)
	}
}

func TestExposureIsReported(t *testing.T) {
	t.Parallel()
	c := startExposure(t, "--empty", "--dev")
	importKey(t, c.Installation)
	c.awaitKeys(1)
	if _, check := c.doctor("--production"); check.Label != diagnosis.LabelRemark || check.Exposure.Keys != 1 {
		t.Errorf("without continuous backups: %+v", check)
	}

	c.call("ReportContinuousBackups", &operator.ReportContinuousBackupsInput{
		Expected: new(true), Error: new("the bucket\nis full"),
	})
	if status, check := c.doctor(""); status != diagnosis.StateWell {
		t.Errorf("after the first failure: %s, %+v", status, check)
	}

	c.Shell(t.TempDir(), "keyward clock advance 15m", "")
	c.Kill()
	c.Up()
	status, check := c.doctor("")
	if status != diagnosis.StateAtRisk || check.State != diagnosis.StateAtRisk {
		t.Fatalf("after 15 minutes: %s, %+v", status, check)
	}
	keywardtest.WantTexts(t, check.Repair[0].Purpose, "the bucket is full")
	keywardtest.WantTexts(t, apitest.Scrape(t, c.Installation),
		"keyward_backup_unsaved_keys 1", "keyward_continuous_backups_expected 1")

	c.backUp(1)
	if status, check := c.doctor(""); status != diagnosis.StateWell || check.Exposure.ChangesSince != "" {
		t.Errorf("after a backup: %s, %+v", status, check)
	}

	c.Shell(t.TempDir(), "keyward admin mute-backup-warnings --continuous; keyward admin mute-backup-warnings", "")
	_, check = c.doctor("--production")
	if check.Name != "" || strings.Contains(apitest.Scrape(t, c.Installation), "keyward_backup_unsaved") {
		t.Errorf("backups are managed elsewhere, but the exposure is reported: %+v", check)
	}
}
