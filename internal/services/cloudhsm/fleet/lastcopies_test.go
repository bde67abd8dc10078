//go:build long

package fleet

import (
	"context"
	"fmt"
	"testing"

	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

func TestLastCopies(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.awaitBackups(cluster, 1)
	w.createUser(w.asAdmin(cluster), "kmsuser")
	w.generate(w.as(cluster, "kmsuser", hsmproto.RoleCryptoUser), "needed")
	w.recordKmsKey(cluster, "needed")

	w.deleteHsm(cluster, hsms[0])
	w.await(cluster, "has no HSM", active())
	only := w.awaitCopies(cluster, "needed", cloudhsm.Ordinary)[0].ID

	want := func(what string, count int, in arn.Scope, backups ...string) {
		t.Helper()
		keys, err := w.service.LastCopies(t.Context(), in, backups)
		if err != nil || len(keys) != count {
			t.Errorf("%s: got %v, %v, want %d keys", what, keys, err, count)
		}
	}
	want("the only copy", 1, scope, only)
	want("another backup", 0, scope, "backup-abcdefghijk")
	want("another account", 0, arn.Scope{Account: "999999999999", Region: scope.Region}, only)

	abroad := arn.Scope{Account: scope.Account, Region: "ap-south-1"}
	_, err := call[api.CopyBackupToRegionOutput](w, "CopyBackupToRegion",
		&api.CopyBackupToRegionInput{BackupId: &only, DestinationRegion: &abroad.Region})
	w.must(err)
	duplicate := w.awaitReadyCopy(abroad)
	want("a copy in another Region", 0, scope, only)

	_, err = call[api.DeleteBackupOutput](w, "DeleteBackup", &api.DeleteBackupInput{BackupId: &only})
	w.must(err)
	want("the original is pending deletion", 1, abroad, duplicate)
}

// awaitReadyCopy returns the ID of the only backup in a scope.
func (w *installation) awaitReadyCopy(in arn.Scope) (id string) {
	w.Helper()
	w.eventually("the copy is READY", func(ctx context.Context) error {
		all, err := w.db.CloudHSM().Backups(ctx, in)
		if err != nil || len(all) != 1 || all[0].State != types.BackupStateReady {
			return fmt.Errorf("got %v, %v", all, err)
		}
		id = all[0].ID
		return nil
	})
	return id
}
