package installation

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
)

func TestWhichClusterChangesStartABackup(t *testing.T) {
	ctx := t.Context()
	config := Config{Data: t.TempDir(), Log: slog.New(slog.DiscardHandler), Progress: func(string, time.Duration) {}}
	i := must.Value(Open(ctx, config, Options{Mode: Start}))(t)
	defer func() { must.Do(t, i.Close()) }()

	store := i.DB.CloudHSM()
	scope := arn.Scope{Account: DefaultAccount, Region: DefaultRegion}
	must.Do(t, store.Change(ctx, nil, func(tx cloudhsm.Tx) error {
		return errors.Join(
			tx.Insert(&cloudhsm.Cluster{Scope: scope, ID: "c"}),
			tx.InsertBackup(&cloudhsm.Backup{Scope: scope, ID: "b", State: types.BackupStateReady}),
		)
	}))

	type cluster = *cloudhsm.Cluster
	type backup = *cloudhsm.Backup
	for _, c := range []struct {
		name   string
		change func(cluster, backup)
		starts bool
	}{
		{"a backup's own bookkeeping", func(_ cluster, b backup) { b.Reused = time.Unix(1, 0) }, false},
		{"DeleteBackup", func(_ cluster, b backup) { b.State = types.BackupStatePendingDeletion }, true},
		{"RestoreBackup", func(_ cluster, b backup) { b.State = types.BackupStateReady }, true},
		{"ModifyBackupAttributes", func(_ cluster, b backup) { b.NeverExpires = true }, true},
		{"PutResourcePolicy", func(_ cluster, b backup) { b.Policy = "{}" }, true},
		{"ModifyCluster", func(c cluster, _ backup) { c.RetentionDays = "30" }, true},
		{"TagResource", func(c cluster, _ backup) { c.Tags = []types.Tag{{Key: new("team")}} }, true},
	} {
		before := must.Value(i.clustersFingerprint(ctx))(t)

		changedCluster := must.Value(store.AllClusters(ctx))(t)[0]
		changedBackup := must.Value(store.AllBackups(ctx))(t)[0]
		c.change(changedCluster, changedBackup)
		must.Do(t, store.Change(ctx, nil, func(tx cloudhsm.Tx) error {
			return errors.Join(tx.Update(changedCluster), tx.UpdateBackup(changedBackup))
		}))

		if starts := must.Value(i.clustersFingerprint(ctx))(t) != before; starts != c.starts {
			t.Errorf("%s starts a backup: %t", c.name, starts)
		}
	}
}
