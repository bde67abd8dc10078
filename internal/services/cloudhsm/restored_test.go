package cloudhsm_test

import (
	"errors"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestRebuildKeepsFinishedBackup restores a database whose cluster was copied before its last backup was finished, and the backup afterwards.
func TestRebuildKeepsFinishedBackup(t *testing.T) {
	db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, t.TempDir()), sqlite.Options{})
	if err != nil {
		t.Fatal(err)
	}
	store := db.CloudHSM()
	c := &cloudhsm.Cluster{Scope: scope, ID: "cluster-abcdefghijk", State: types.ClusterStateActive, Backup: "backup-abcdefghijk"}
	err = store.Change(t.Context(), nil, func(tx cloudhsm.Tx) error {
		return errors.Join(tx.Insert(c), tx.InsertBackup(&cloudhsm.Backup{Scope: scope, ID: c.Backup, ClusterID: c.ID, State: types.BackupStateReady}))
	})
	if err := errors.Join(err, cloudhsm.Rebuild(t.Context(), store, time.Now())); err != nil {
		t.Error(err)
	}
	b, err := store.Backup(t.Context(), scope, c.Backup)
	if err := errors.Join(err, db.Close()); err != nil || b.State != types.BackupStateReady {
		t.Errorf("the backup is %+v, %v", b, err)
	}
}
