//go:build long

package backup

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// TestBackupAndRestore backs up an installation while clients use it and a key store gets new passwords. It restores the file beside the
// original, and goes on without the original. Backups and restores are killed at their steps before. The last backup closes the original for a
// while.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	plain := apitest.CreateKey(t, i)
	sealed := [][]byte{apitest.EncryptText(t, i, plain), apitest.EncryptText(t, i, exampletest.CreateKey(t, i))}
	doomed := apitest.CreateKey(t, i)
	_, err := i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: doomed, PendingWindowInDays: aws.Int32(7)})
	if err != nil {
		t.Fatal(err)
	}
	i.Shell(t.TempDir(), "keyward clock advance 144h", "")

	unfinished := beginCluster(t, i)

	b := backups{t: t, i: i, dir: t.TempDir()}
	b.write("passphrase", "correct horse battery staple")
	stop := apitest.Load(t, i, *plain, 2)
	reconnected := make(chan struct{})
	go func() {
		defer close(reconnected)
		reconnect(t, i, 5)
	}()
	b.backUpAcrossKills()
	<-reconnected
	stop()
	b.backUpClosed()
	made := lastBackup(t, i)
	b.restoreAcrossKills()
	b.checkHsmLogs()
	b.check()

	copied := keywardtest.Start(t, keywardtest.Options{Data: b.path("restored"), Args: []string{"--dev", "--seal-key", b.path("new.key")}})
	for _, text := range sealed {
		apitest.CheckDecrypts(t, copied, text)
		apitest.CheckDecrypts(t, i, text)
	}
	checkRescued(t, copied, doomed)
	if c := describeCluster(t, copied, unfinished); c.State != hsmtypes.ClusterStateUninitialized || len(c.Hsms) > 0 {
		t.Errorf("a cluster that was not activated is %s with %d HSMs", c.State, len(c.Hsms))
	}
	if lastBackup(t, copied) <= made {
		t.Error("the restored installation needs a backup sooner than two days after the restore")
	}
	b.backUpWithoutHsms()
	b.stopClosed()
	if err := errors.Join(os.RemoveAll(i.Data), os.Mkdir(i.Data, 0o700)); err != nil {
		t.Fatal(err)
	}
	exampletest.AwaitBothHSMs(t, copied)
	for _, text := range append(sealed, apitest.EncryptText(t, copied, exampletest.CreateKey(t, copied))) {
		apitest.CheckDecrypts(t, copied, text)
	}
}

// beginCluster creates a cluster with an HSM, and does not initialise it.
func beginCluster(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	example := exampletest.Cluster(t, i)
	made, err := i.CloudHSM().CreateCluster(t.Context(), &cloudhsmv2.CreateClusterInput{
		HsmType: example.HsmType, Mode: example.Mode, SubnetIds: slices.Collect(maps.Values(example.SubnetMapping)),
	})
	if err != nil {
		t.Fatal(err)
	}
	id := *made.Cluster.ClusterId
	i.Await("the cluster to be created", func() bool { return describeCluster(t, i, id).State == hsmtypes.ClusterStateUninitialized })
	zone := aws.String("us-east-1a")
	if _, err := i.CloudHSM().CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: &id, AvailabilityZone: zone}); err != nil {
		t.Fatal(err)
	}
	return id
}

func describeCluster(t *testing.T, i *keywardtest.Installation, id string) hsmtypes.Cluster {
	t.Helper()
	page, err := i.CloudHSM().DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {id}}})
	if err != nil || len(page.Clusters) != 1 {
		t.Fatalf("%d clusters, %v", len(page.Clusters), err)
	}
	return page.Clusters[0]
}

// reconnect connects the example store several times. It gets another password each time.
func reconnect(t *testing.T, i *keywardtest.Installation, times int) {
	store := exampletest.Store(t, i).CustomKeyStoreId
	reaches := func(state types.ConnectionStateType) {
		for exampletest.Store(t, i).ConnectionState != state {
			if t.Context().Err() != nil {
				return
			}
		}
	}
	for range times {
		if _, err := i.KMS().DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
			t.Error(err)
		}
		reaches(types.ConnectionStateTypeDisconnected)
		if _, err := i.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
			t.Error(err)
		}
		reaches(types.ConnectionStateTypeConnected)
	}
}

// checkRescued checks that a key that would have been deleted a day after the backup exists for a week, and can be kept.
func checkRescued(t *testing.T, i *keywardtest.Installation, key *string) {
	t.Helper()
	i.Shell(t.TempDir(), "keyward clock advance 166h", "")
	if _, err := i.KMS().CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: key}); err != nil {
		t.Errorf("rescuing a key that was pending deletion: %v", err)
	}
}

// backups are files in the folder dir.
type backups struct {
	t   *testing.T
	i   *keywardtest.Installation
	dir string
}

func (b backups) path(name string) string { return filepath.Join(b.dir, name) }

func (b backups) write(name, text string) {
	b.t.Helper()
	if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

// killAt runs keyward and kills it as soon as a file exists. The command may end before.
func (b backups) killAt(pattern string, args ...string) {
	b.t.Helper()
	b.killWhen(func() bool {
		found, _ := filepath.Glob(pattern)
		return found != nil
	}, args...)
}

// killWhen runs keyward and kills it as soon as reached returns true. The command may end before.
func (b backups) killWhen(reached func() bool, args ...string) {
	b.t.Helper()
	command := exec.CommandContext(b.t.Context(), b.i.Binary, args...)
	command.Dir, command.Env = b.dir, append(b.i.Env(), "TMPDIR="+b.dir)
	if err := command.Start(); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = command.Wait() // it was killed
		close(ended)
	}()
	for {
		select {
		case <-ended:
			return
		default:
		}
		if reached() {
			_ = command.Process.Kill() // it may have ended
			<-ended
			return
		}
	}
}

func (b backups) complete() []string {
	b.t.Helper()
	files, err := filepath.Glob(b.path("keyward-*.kwb"))
	if err != nil {
		b.t.Fatal(err)
	}
	return files
}

func (b backups) command() []string {
	return []string{"admin", "backup", "--data", b.i.Data, "--to", b.dir, "--passphrase-file", "passphrase", "--keep", "1"}
}

// backUpAcrossKills leaves one complete backup, whatever happens to later ones.
func (b backups) backUpAcrossKills() {
	b.t.Helper()
	backup := b.command()
	for _, step := range []string{filepath.Join(b.i.Data, "backup", "keyward.db"), b.path(".keyward-*")} {
		before, noted := b.complete(), lastBackup(b.t, b.i)
		b.killAt(step, backup...)
		now := b.complete()
		if len(now) < len(before) {
			b.t.Errorf("a backup that was killed at %s removed the last one", step)
		}
		if slices.Equal(now, before) && lastBackup(b.t, b.i) != noted {
			b.t.Errorf("a backup that was killed at %s counts as complete", step)
		}
		b.i.Shell(b.dir, "keyward "+strings.Join(backup, " "), "")
		if lastBackup(b.t, b.i) <= noted {
			b.t.Error("a complete backup does not count")
		}
		if now := len(b.complete()); now != 1 {
			b.t.Errorf("%d backups are there, not 1", now)
		}
	}
	left, err := filepath.Glob(b.path(".keyward-*"))
	if _, there := os.Stat(filepath.Join(b.i.Data, "backup", "keyward.db")); there == nil || left != nil || err != nil {
		b.t.Errorf("killed backups have left a copy of the database, or %q, %v", left, err)
	}
}

// backUpWithoutHsms destroys the HSMs of the original. Its cluster can make no backup any more, so the newest keys may be missing.
func (b backups) backUpWithoutHsms() {
	b.t.Helper()
	if err := os.Rename(filepath.Join(b.i.Data, "hsms"), b.path("hsms")); err != nil {
		b.t.Fatal(err)
	}
	b.i.Await("the HSMs to fail", func() bool { return exampletest.Cluster(b.t, b.i).State == hsmtypes.ClusterStateDegraded })
	b.backUpIncomplete()
}

// backUpClosed closes the installation with a backup that is killed, and repeats it. Then it reopens the installation.
func (b backups) backUpClosed() {
	b.t.Helper()
	backup := append(b.command(), "--close")
	b.killAt(filepath.Join(b.i.Data, "backup", "keyward.db"), backup...)
	if said := b.i.Shell(b.dir, "fails keyward admin ready 2>&1", ""); !strings.Contains(said, "keyward admin reopen") {
		b.t.Errorf("the health check of a closed installation: %s", said)
	}
	if said := b.i.Shell(b.dir, "fails keyward "+strings.Join(backup, " ")+" --to /dev/null/missing 2>&1", ""); !strings.Contains(said, "keyward admin reopen") {
		b.t.Errorf("a backup of a closed installation that fails: %s", said)
	}
	b.i.Shell(b.dir, "keyward "+strings.Join(backup, " "), "")
	_, err := b.i.KMS().ListKeys(b.t.Context(), &kms.ListKeysInput{})
	if why, ok := errors.AsType[smithy.APIError](err); !ok || why.ErrorCode() != "ServiceUnavailable" {
		b.t.Errorf("a call to a closed installation: %v", err)
	}
	b.i.Shell(b.dir, "keyward admin reopen --data "+b.i.Data, "")
}

// stopClosed closes and stops the installation. It does not start until it is reopened.
func (b backups) stopClosed() {
	b.t.Helper()
	closing := struct{ Close *bool }{aws.Bool(true)}
	if err := operatorclient.New(b.i.Config()).Call(b.t.Context(), "BeginBackup", &closing, nil); err != nil {
		b.t.Fatal(err)
	}
	b.i.Stop()
	reopen := "keyward admin reopen --data " + b.i.Data
	if said := b.i.Shell(b.dir, "fails keyward up --listen 127.0.0.1:0 --data "+b.i.Data+" 2>&1", ""); !strings.Contains(said, reopen) {
		b.t.Errorf("a start of a closed installation: %s", said)
	}
	b.i.Shell(b.dir, reopen, "")
}

// restoreAcrossKills restores the backup with a new seal.
func (b backups) restoreAcrossKills() {
	b.t.Helper()
	restore := []string{"admin", "restore", b.complete()[0], "--data", "restored", "--passphrase-file", "passphrase", "--seal-key", "new.key"}
	const up = "keyward up --data restored --listen 127.0.0.1:0 --seal-key "
	for _, step := range []string{"restoring", "keyward.db", "events", "root.key"} {
		b.killAt(b.path("restored/"+step), restore...)
		if _, err := os.Stat(b.path("restored/restoring")); err != nil {
			b.t.Logf("the restore was complete before it was killed at %s", step)
			if err := os.RemoveAll(b.path("restored")); err != nil {
				b.t.Fatal(err)
			}
			continue
		}
		if said := b.i.Shell(b.dir, "fails "+up+"new.key 2>&1", ""); !strings.Contains(said, "keyward admin restore --data restored FILE") {
			b.t.Errorf("a start after a restore that was killed at %s: %s", step, said)
		}
	}
	said := b.i.Shell(b.dir, "keyward "+strings.Join(restore, " ")+" 2>&1", "")
	if !strings.Contains(said, "unlocked any HSM users") || !strings.Contains(said, "restored/hsm-audit") {
		b.t.Errorf("the restore does not say how the new HSMs differ: %s", said)
	}
	if strings.Count(said, "the original seal ") != 1 || !strings.Contains(said, "seal add --data restored --seal-key new.key --new-seal-key FILE") {
		b.t.Errorf("the restore does not name the dropped seal: %s", said)
	}
	if said := b.i.Shell(b.dir, "fails "+up+filepath.Join(b.i.Data, "seal.key")+" 2>&1", ""); !strings.Contains(said, "this seal does not open the root key") {
		b.t.Errorf("a start with the original's seal: %s", said)
	}
}
