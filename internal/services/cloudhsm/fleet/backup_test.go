//go:build long

package fleet

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// backups returns the cluster's READY backups, newest first.
func (w *installation) backups(cluster string) []types.Backup {
	w.Helper()
	return mustCall[api.DescribeBackupsOutput](w, "DescribeBackups", &api.DescribeBackupsInput{
		Filters: map[string][]string{"clusterIds": {cluster}, "states": {"READY"}},
	}).Backups
}

// awaitBackups waits until there are at least n READY backups and returns them.
func (w *installation) awaitBackups(cluster string, n int) []types.Backup {
	w.Helper()
	var all []types.Backup
	w.eventually("there are backups", func(context.Context) error {
		if all = w.backups(cluster); len(all) < n {
			return errors.New("not yet")
		}
		return nil
	})
	return all
}

// createKey generates a key as crypto user alice and returns a text encrypted under it.
func (w *installation) createKey(cluster, id string) (sealed []byte) {
	w.Helper()
	client := w.as(cluster, "alice", hsmproto.RoleCryptoUser)
	w.eventually("a key can be made", func(ctx context.Context) error {
		_, err := client.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
			ID: []byte(id), Length: 32, MinHsms: 1, Set: map[string]bool{"encrypt": true, "decrypt": true, "extractable": false},
		})
		return err
	})
	sealed, err := client.Encrypt(context.Background(), hsmproto.CryptRequest{ID: []byte(id), Mechanism: hsmproto.MechanismXAES256GCM, Data: []byte("text")})
	w.must(err)
	return sealed
}

func (w *installation) checkDecrypts(cluster, id string, sealed []byte) {
	w.Helper()
	text, err := w.as(cluster, "alice", hsmproto.RoleCryptoUser).
		Decrypt(context.Background(), hsmproto.CryptRequest{ID: []byte(id), Mechanism: hsmproto.MechanismXAES256GCM, Data: sealed})
	if err != nil || string(text) != "text" {
		w.Errorf("key %s of %s opens %q, %v", id, cluster, text, err)
	}
}

func (w *installation) as(cluster, user string, role hsmproto.Role) *hsmclient.Cluster {
	w.Helper()
	client := w.client(cluster)
	w.eventually(user+" can log in", func(ctx context.Context) error {
		_, err := client.Login(ctx, hsmclient.Credentials{User: user, Role: role, Password: secret.FromString(password)})
		return err
	})
	return client
}

// TestClusterFromBackup checks that activation, a new HSM and the deletion of the last HSM each lead to a backup, and
// that a cluster can be created from one. The new cluster has the original's certificate, users and keys, and changes
// independently. Backups stay when the original is deleted.
func TestClusterFromBackup(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.awaitBackups(cluster, 1) // after activation
	w.createUser(w.asAdmin(cluster), "alice")
	sealed := w.createKey(cluster, "key")
	hsms = append(hsms, w.createHsm(cluster, "b"))
	w.await(cluster, "has two HSMs", active(hsms...))
	backup := w.awaitBackups(cluster, 2)[0] // after the second HSM was added
	out := mustCall[api.CreateClusterOutput](w, "CreateCluster", &api.CreateClusterInput{
		HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: w.subnets()[1:], SourceBackupId: backup.BackupArn,
	})
	restored := *out.Cluster.ClusterId
	c := w.await(restored, "is active without HSMs", inState(types.ClusterStateActive))
	if got, want := *c.Certificates.ClusterCertificate, *w.describe(cluster).Certificates.ClusterCertificate; len(c.Hsms) != 0 || got != want {
		t.Errorf("the restored cluster has %d HSMs, certificate\n%s\nof the original\n%s", len(c.Hsms), got, want)
	}
	first := w.createHsm(restored, "b")
	w.await(restored, "has its HSM", active(first))
	if exists(filepath.Join(w.fleet.folder(first), "backup")) {
		t.Error("a copy of the backup is left in the HSM's folder")
	}
	second := w.createHsm(restored, "c")
	w.await(restored, "has two HSMs", active(first, second))
	w.checkDecrypts(restored, "key", sealed)
	later := w.createKey(restored, "later")
	w.checkDecrypts(restored, "later", later)
	w.createUser(w.asAdmin(cluster), "bob")
	if users, err := w.client(restored).Users(context.Background()); err != nil || len(users.Users) != 3 { // admin, alice, app_user
		t.Errorf("users of the restored cluster: %v, %v", users, err)
	}
	for _, id := range hsms {
		w.deleteHsm(cluster, id)
	}
	w.await(cluster, "has no HSMs", active())
	left := w.awaitBackups(cluster, 3) // before the last HSM was deleted
	mustCall[api.DeleteClusterOutput](w, "DeleteCluster", &api.DeleteClusterInput{ClusterId: &cluster})
	w.await(cluster, "is deleted", inState(types.ClusterStateDeleted))
	if now := w.backups(cluster); len(now) != len(left) {
		t.Errorf("%d backups before the cluster was deleted, then %d", len(left), len(now))
	}
}

// TestDamagedBackup checks that CreateCluster and CreateHsm refuse a backup whose contents have changed.
func TestDamagedBackup(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.deleteHsm(cluster, hsms[0])
	w.await(cluster, "has no HSMs", active())
	for _, b := range w.backups(cluster) {
		data, err := w.db.CloudHSM().BackupPart(t.Context(), *b.BackupId, 0)
		w.must(err)
		data[len(data)/2] ^= 1
		w.must(w.db.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) error { return tx.PutBackupPart(*b.BackupId, 0, data) }))
		_, err = call[api.CreateClusterOutput](w, "CreateCluster", &api.CreateClusterInput{
			HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: w.subnets(), SourceBackupId: b.BackupId,
		})
		if f, is := fault.As(err); !is || f.Message != "Backup "+*b.BackupId+" cannot be restored: its contents are corrupted" {
			t.Errorf("a cluster from a damaged backup: %v", err)
		}
	}
	_, err := call[api.CreateHsmOutput](w, "CreateHsm", &api.CreateHsmInput{ClusterId: &cluster, AvailabilityZone: aws.String("us-east-1a")})
	if !fault.Is(err, "CloudHsmInvalidRequestException") {
		t.Errorf("an HSM from a damaged backup: %v", err)
	}
}

// TestImportedShare upgrades an installation whose HSMs' share of the key for backups is damaged. Only the HSM can detect that the share is
// missing. It becomes DEGRADED with that reason. When the share is back, a new HSM can be restored, also if backups of another cluster were made
// with a new share meanwhile.
func TestImportedShare(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.deleteHsm(cluster, hsms[0])
	w.await(cluster, "has no HSMs", active())
	w.stop()
	w.openDatabase(false)
	share, err := w.db.Setting(t.Context(), sealedsetting.ManufacturerShares)
	w.must(err)
	w.must(w.db.Change(t.Context(), nil, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(t.Context(), `DELETE FROM setting WHERE name = ?`, sealedsetting.ManufacturerShares)
		return err
	}))
	w.must(w.db.Close())
	file := w.fleet.shareFile()
	w.must(os.Mkdir(filepath.Dir(file), 0o700))
	w.must(os.WriteFile(file, share[1:], 0o600))
	w.start(false)
	refused := w.createHsm(cluster, "a")
	c := w.await(cluster, "has an HSM that failed", hsmInState(refused, types.HsmStateDegraded))
	if text := hsmsText(c); !strings.Contains(text, "cannot be restored") || !strings.Contains(text, "share of its key is gone") {
		t.Errorf("the HSM says %s", text)
	}
	w.deleteHsm(cluster, refused)
	w.await(cluster, "has no HSMs", active())
	w.must(os.Remove(file))
	authority := w.read("customerCA.crt") // the other cluster gets one of its own
	other, _ := w.activeCluster("a")
	w.awaitBackups(other, 1)
	w.write("customerCA.crt", authority)
	w.must(os.WriteFile(file, share, 0o600))
	w.restart()
	if exists(filepath.Dir(file)) {
		t.Error("the folder of the imported share is left")
	}
	w.await(cluster, "is whole", active(w.createHsm(cluster, "b")))
	w.asAdmin(cluster)
}

// TestBackupGoesOnAfterACrash checks that a backup that was in progress during a crash is completed under its id.
func TestBackupGoesOnAfterACrash(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	before := len(w.awaitBackups(cluster, 1))
	w.stop()
	const id = "backup-aaaaaaaaaaa"
	w.openDatabase(false)
	w.must(w.db.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) error {
		c, err := tx.Cluster(scope, cluster)
		if err != nil {
			return err
		}
		c.Backup = id
		b := &cloudhsm.Backup{Scope: scope, ID: id, Created: time.Now(), State: types.BackupStateCreateInProgress, ClusterID: cluster, Mode: c.Mode}
		return errors.Join(tx.Update(c), tx.InsertBackup(b), tx.PutBackupPart(id, 0, []byte("half")), tx.PutBackupPart(id, 1, []byte("half")))
	}))
	w.must(w.db.Close())
	w.start(false)
	if all := w.awaitBackups(cluster, before+1); *all[0].BackupId != id {
		t.Errorf("the newest backup is %s", *all[0].BackupId)
	}
	if _, err := w.db.CloudHSM().BackupPart(t.Context(), id, 1); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("a part of the interrupted backup is left: %v", err)
	}
	mustCall[api.CreateClusterOutput](w, "CreateCluster", &api.CreateClusterInput{ // which checks the contents
		HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: w.subnets(), SourceBackupId: aws.String(id),
	})
	w.await(cluster, "is whole", active(hsms...))
}

// TestRestoreIsTakenUpAgain interrupts a restore several times. The HSM must still become ACTIVE.
func TestRestoreIsTakenUpAgain(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.createUser(w.asAdmin(cluster), "alice")
	w.deleteHsm(cluster, hsms[0])
	w.await(cluster, "has no HSMs", active())
	hsm := w.createHsm(cluster, "b")
	w.restart() // before the HSM is created
	w.eventually("the HSM is being created", func(context.Context) error {
		if !w.fleet.HasFolder(hsm) {
			return errors.New("not yet")
		}
		return nil
	})
	w.restart()
	w.kill(hsm, syscall.SIGKILL)
	w.await(cluster, "is whole", active(hsm))
	w.asAdmin(cluster)
	w.hasUser(cluster, "alice")
}
