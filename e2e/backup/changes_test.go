//go:build long

package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operatorclient"
	"keyward/internal/backup"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

// awaitSaved waits until the doctor vouches for the backup.
func (d *destination) awaitSaved() {
	d.t.Helper()
	d.await("the job to catch up", func(e diagnosis.Exposure) bool {
		if !e.Continuous || !e.UnsavedSince().IsZero() {
			return false
		}
		_, check := d.doctor("")
		return check.State == diagnosis.StateWell && check.Exposure.Saved
	})
}

// showsChanges asks as the console does.
func (c exposureClient) showsChanges() bool {
	var out operator.DescribeInstallationOutput
	client := operatorclient.New(c.Config())
	must.Do(c.t, client.Call(c.t.Context(), "DescribeInstallation", &operator.DescribeInstallationInput{}, &out))
	return out.Exposure.ChangesSinceTime != nil
}

// everyKindOfChange returns changes without new key material, in an order that works.
func everyKindOfChange(t *testing.T, i *keywardtest.Installation) []func() {
	ctx := t.Context()
	key := apitest.CreateKey(t, i)
	people := iam.NewFromConfig(i.Config())
	name := new("payroll")

	var user, accessKey *string
	return []func(){
		func() {
			must.Get(i.KMS().CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new("alias/payroll"), TargetKeyId: key}))
		},
		func() { user = must.Get(people.CreateUser(ctx, &iam.CreateUserInput{UserName: name})).User.Arn },
		func() {
			created := must.Get(people.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: name}))
			accessKey = created.AccessKey.AccessKeyId
		},
		func() {
			must.Get(i.KMS().CreateGrant(ctx, &kms.CreateGrantInput{
				KeyId: key, GranteePrincipal: user, Operations: []types.GrantOperation{types.GrantOperationDecrypt},
			}))
		},
		func() {
			must.Get(people.DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{UserName: name, AccessKeyId: accessKey}))
		},
		func() { must.Get(people.CreateAccountAlias(ctx, &iam.CreateAccountAliasInput{AccountAlias: name})) },
		func() {
			must.Get(people.CreateInstanceProfile(ctx, &iam.CreateInstanceProfileInput{InstanceProfileName: name}))
		},
		func() { must.Get(i.KMS().EnableKeyRotation(ctx, &kms.EnableKeyRotationInput{KeyId: key})) },
		func() { must.Get(i.KMS().DisableKey(ctx, &kms.DisableKeyInput{KeyId: key})) },
	}
}

// TestChangesShowImmediately makes each change on one node, and asks another without waiting.
func TestChangesShowImmediately(t *testing.T) {
	t.Parallel()
	config := installation.Config{Database: postgrestest.Database(t, "")}
	nodes := keywardtest.Nodes(t, config.Database, 2, keywardtest.Options{})
	asked := exposureClient{t, nodes[1], config}

	for n, change := range everyKindOfChange(t, nodes[0]) {
		asked.backUp(int64(n))
		asked.Await("no unsaved changes", func() bool { return !asked.showsChanges() })

		change()
		switch n % 3 {
		case 0:
			if !asked.showsChanges() {
				t.Errorf("the console does not show change %d", n)
			}
		case 1:
			keywardtest.WantTexts(t, apitest.Scrape(t, nodes[1]), "keyward_backup_unsaved_changes 1")
		default:
			if _, check := asked.doctor("--production"); check.Exposure.ChangesSince == "" {
				t.Errorf("the doctor does not show change %d: %+v", n, check)
			}
		}
		asked.await("the job to be told", func(e diagnosis.Exposure) bool { return !e.ChangedSince.IsZero() })
	}
}

// TestEveryTableOfNodesCountsAsSaved compares a PostgreSQL database with its copy in SQLite.
func TestEveryTableOfNodesCountsAsSaved(t *testing.T) {
	t.Parallel()
	config := installation.Config{Database: postgrestest.Database(t, "")}
	nodes := keywardtest.Nodes(t, config.Database, 1, keywardtest.Options{})
	d := newDestination(exposureClient{t, nodes[0], config}, nil)
	d.origin = " " + d.sh(`printf -- '--database %q --seal-key %q' "$DATABASE" "$SEAL_KEY"`)

	for _, change := range everyKindOfChange(t, nodes[0]) {
		change()
	}
	d.sh(`vpc=$(aws ec2 create-vpc --cidr-block 10.9.0.0/16 --query Vpc.VpcId --output text)
		aws ec2 create-subnet --vpc-id $vpc --cidr-block 10.9.0.0/24
		aws iam create-open-id-connect-provider --url https://issuer.example.com --client-id-list app`)

	d.startJob()
	d.awaitSaved()
}

// TestRotationAndSessionsLeaveNothingUnsaved asks as the console does, without a scan of its own.
func TestRotationAndSessionsLeaveNothingUnsaved(t *testing.T) {
	t.Parallel()
	c := startExposure(t, "--empty")

	c.Shell(t.TempDir(), "keyward admin rotate-root-key", "")
	c.backUp(1)
	c.Await("no unsaved changes", func() bool { return !c.showsChanges() })

	for range 20 {
		must.Get(sts.NewFromConfig(c.Config()).GetSessionToken(t.Context(), &sts.GetSessionTokenInput{}))
		if c.showsChanges() {
			t.Fatal("a session counts as a change")
		}
	}
}

func TestHSMUserIsBackedUp(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t), nil)
	exampletest.AwaitBothHSMs(t, d.Installation)
	d.startJob()
	d.awaitSaved()
	before := d.newest()

	term := exampletest.NewTerminal(t, d.Installation, t.TempDir())
	term.Run("admin cloudhsm-cli user create --username app --role crypto-user --password password1")
	if _, check := d.doctor(""); check.Exposure.Saved && d.newest() == before {
		t.Errorf("a moment after a new HSM user: %+v", check)
	}

	d.awaitSaved()
	restored := d.restore(d.to)
	exampletest.AwaitBothHSMs(t, restored)
	exampletest.NewTerminal(t, restored, t.TempDir()).Run("as app key list")
}

// TestChangeThatIsUndoneDuringABackup has a file with a state that the server has never published.
func TestChangeThatIsUndoneDuringABackup(t *testing.T) {
	t.Parallel()
	c := startExposure(t, "--empty")
	alias := &kms.CreateAliasInput{AliasName: new("alias/brief"), TargetKeyId: apitest.CreateKey(t, c.Installation)}

	c.begin(1)
	must.Get(c.KMS().CreateAlias(t.Context(), alias))
	var copied string
	c.open(installation.Read, func(i *installation.Installation) {
		copied = must.Get(i.RecordsFingerprint(t.Context())).String()
	})
	must.Get(c.KMS().DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: alias.AliasName}))

	c.call("EndContinuousBackup", &operator.EndContinuousBackupInput{
		Run: new(exposureRun), Number: new(int64(1)), Records: &copied,
	})
	if c.read().ChangedSince.IsZero() {
		t.Error("a backup with a deleted alias counts as up to date")
	}
}

func TestLostFilesAreReplaced(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty"), nil)
	sealed := apitest.EncryptText(t, d.Installation, apitest.CreateKey(t, d.Installation))
	d.sh(d.backupCommand() + " --check")
	kill := d.startJob()
	d.awaitSaved()

	// Nobody asks the job to look.
	d.saves(func() { d.sh("rm -r " + d.to + "/*") })
	d.awaitSaved()
	d.sh(`{ keyward doctor --production --json || true; } |
		jq -e '[.installation[] | select(.name == "backup" or .name == "nightly") | .label] == ["remark", "remark"]'`)

	truncated := d.newest()
	must.Do(t, os.Truncate(truncated, 2000))
	if _, check := d.doctor(""); check.Exposure.Saved && d.newest() == truncated {
		t.Errorf("a moment after the file was truncated: %+v", check)
	}
	d.awaitSaved()
	apitest.CheckDecrypts(t, d.restore(d.to), sealed)

	kill()
	if status, check := d.doctor(""); status != diagnosis.StateWell || check.Label != diagnosis.LabelUnchecked {
		t.Errorf("without the job: %s, %+v", status, check)
	}
}

func TestLostObjectIsReplaced(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty"), s3test.Start(t))
	d.startJob()
	d.awaitSaved()

	lost := d.newest()
	bucket := must.Get(d.storage.Bucket(backup.Join(d.to, backup.ContinuousDir)))
	must.Do(t, bucket.Remove(t.Context(), filepath.Base(lost)))

	d.awaitSaved()
	if files := d.files(backup.ContinuousDir); len(files) == 0 || slices.Contains(files, lost) {
		t.Errorf("the doctor vouches for %v", files)
	}
}

func TestLostDestinationRaisesTheAlert(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty", "--dev"), nil)
	apitest.CreateKey(t, d.Installation)
	d.startJob()
	d.awaitSaved()

	must.Do(t, os.RemoveAll(d.to))
	status, check := d.doctor("")
	if status != diagnosis.StateWell || !check.Exposure.FileMissing || check.Exposure.Keys != 1 {
		t.Fatalf("a moment after the loss: %s, %+v, %+v", status, check, check.Exposure)
	}

	d.sh("keyward clock advance 15m")
	if _, check := d.doctor(""); check.State != diagnosis.StateAtRisk {
		t.Errorf("after 15 minutes: %+v", check)
	}

	must.Do(t, os.Mkdir(d.to, 0o700))
	d.awaitSaved()
}

func TestBackupElsewhereDoesNotHideAStoppedJob(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--empty", "--dev"), nil)
	key := apitest.CreateKey(t, d.Installation)
	d.runOnce()

	must.Get(d.KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: key}))
	d.await("the change", func(e diagnosis.Exposure) bool { return !e.ChangedSince.IsZero() })
	if status, check := d.doctor(""); status != diagnosis.StateWell || check.State == diagnosis.StateWell {
		t.Errorf("a moment after the change: %s, %+v", status, check)
	}

	d.sh("keyward clock advance 15m")
	apitest.CreateKey(t, d.Installation)
	d.sh(strings.Replace(d.backupCommand(), d.to, t.TempDir(), 1))
	if _, check := d.doctor(""); check.State != diagnosis.StateAtRisk || check.Exposure.Keys != 1 {
		t.Errorf("after a backup to another directory: %+v, %+v", check, check.Exposure)
	}
	d.sh(`curl -s "$AWS_ENDPOINT_URL/metrics" |
		awk '$1 == "keyward_backup_unsaved_changes_age_seconds" && $2 >= 900' | grep .`)

	d.sh(d.backupCommand())
	if status, check := d.doctor(""); status != diagnosis.StateWell || check.Exposure.ChangesSince != "" {
		t.Errorf("after a backup to the job's destination: %s, %+v", status, check)
	}
}
