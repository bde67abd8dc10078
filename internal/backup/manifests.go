package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/services/cloudhsm"
)

// CheckedCluster is an activated cluster in a backup.
type CheckedCluster struct {
	ID string
	// Keys counts the keys and certificates that only HSMs have, because they are not the material of a KMS key.
	Keys  int
	Forks []CheckedFork
}

// CheckedFork is a backup of a former HSM's directory, with keys that a restored cluster lacks.
type CheckedFork struct {
	BackupID string
	Keys     int
}

// countKeys compares a restored HSM with the KMS keys, and with the manifests of the cluster's other backups in the file.
func (c *checker) countKeys(ctx context.Context, cluster *cloudhsm.Cluster, hsm *hsmnode.OpenedBackup) error {
	restored, err := hsm.Manifest()
	if err != nil {
		return err
	}
	store := c.DB.CloudHSM()
	kmsKeys, err := fault.SkipCorrupted(store.KmsKeys(ctx))
	if err != nil {
		return err
	}
	backups, err := fault.SkipCorrupted(store.Backups(ctx, cluster.Scope))
	if err != nil {
		return err
	}
	kmsKeys = slices.DeleteFunc(kmsKeys, func(k cloudhsm.KmsKey) bool { return k.ClusterID != cluster.ID })
	lost := cloudhsm.Lacking(restored.Keys, kmsKeys)
	checked := CheckedCluster{ID: cluster.ID, Keys: len(restored.Keys) - (len(kmsKeys) - len(lost))}
	for _, b := range backups {
		fork := b.Kind == cloudhsm.Fork || b.Kind == cloudhsm.Directory
		if b.ClusterID != cluster.ID || b.State == types.BackupStateDeleted || !fork && len(lost) == 0 {
			continue
		}
		m, err := cloudhsm.ReadManifest(ctx, store, c.Root, b)
		if errors.Is(err, cloudhsm.ErrNoManifest) {
			continue
		}
		if err != nil {
			return err
		}
		more := m.KeysNotIn(restored)
		if fork && len(more) > 0 {
			checked.Forks = append(checked.Forks, CheckedFork{b.ID, len(more)})
		}
		for _, k := range more {
			c.elsewhere[hex.EncodeToString(k.ID)] = b.ID
		}
	}
	c.Clusters = append(c.Clusters, checked)
	return nil
}
