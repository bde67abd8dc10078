// Package lastcopy finds the KMS keys whose key material an installation has lost, and the backup
// files that must stay because they still have it.
//
// It concerns only keys in CloudHSM key stores. The key material of all other keys is part of their
// records, so a complete backup has all of it. Imported key material that was deleted or has expired
// is not lost: its owner wants it gone.
package lastcopy

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Quality says how easily a copy of key material is recovered. Higher is better.
type Quality int

// A copy is always in a cluster backup.
const (
	Expiring Quality = iota + 1 // the cluster backup is not READY, usually because it was deleted
	Archived                    // a restore does not start an HSM from the cluster backup
	Usable                      // it is the latest backup of an activated cluster
)

// BackingKey identifies the key material of a KMS key. Other accounts can use the same ID.
type BackingKey struct{ Account, ID string }

// Material is a key in a cluster backup. Hash distinguishes it from a substitute with the same ID.
// A cluster backup without a manifest has an entry with only Account and Unlisted.
type Material struct {
	BackingKey
	Hash     string
	Unlisted string // the ID of that cluster backup
}

// Copies has the best copy of each piece of key material in a backup file.
type Copies map[Material]Quality

// Key is an existing KMS key in a CloudHSM key store, in any state.
type Key struct {
	BackingKey
	ARN, Alias, ClusterID string
	// Lost is set if the cluster is gone, or its latest backup is known to lack the key material.
	Lost bool
}

// Name returns the ARN with an alias.
func (k Key) Name() string { return arn.KeyWithAlias(k.ARN, k.Alias) }

// Inventory describes a new backup file. It is empty if no KMS key is in a CloudHSM key store.
type Inventory struct {
	Keys   []Key
	Copies Copies
}

// ReadInventory reads the database of a new backup file.
func ReadInventory(ctx context.Context, store cloudhsm.Store, root rootkey.Key) (Inventory, error) {
	keys, err := store.KmsKeys(ctx)
	if err != nil || len(keys) == 0 {
		return Inventory{}, err
	}

	r := reader{store: store, root: root}
	if err := r.read(ctx); err != nil {
		return Inventory{}, err
	}

	inventory := Inventory{Copies: r.copies}
	for _, k := range keys {
		id := BackingKey{k.Scope.Account, k.BackingKeyID}
		inventory.Keys = append(inventory.Keys, Key{
			BackingKey: id,
			ARN:        k.Scope.Key(k.ID),
			Alias:      k.Alias,
			ClusterID:  k.ClusterID,
			Lost:       !r.inCluster[k.ClusterID][id] && !r.uncertain[k.ClusterID],
		})
	}
	return inventory, nil
}

// ReadCopies reads the database of an older backup file. It does not rely on the records of KMS
// keys, which may be corrupted.
func ReadCopies(ctx context.Context, store cloudhsm.Store, root rootkey.Key) (Copies, error) {
	r := reader{store: store, root: root}
	if err := r.read(ctx); err != nil {
		return nil, err
	}
	return r.copies, nil
}

// reader reads the manifests of all cluster backups in a database.
type reader struct {
	store cloudhsm.Store
	root  rootkey.Key

	copies Copies
	// These are by the ID of an activated cluster. It is uncertain if its latest backup has no manifest.
	inCluster map[string]map[BackingKey]bool
	uncertain map[string]bool
}

func (r *reader) read(ctx context.Context) error {
	r.copies = make(Copies)
	r.inCluster = make(map[string]map[BackingKey]bool)
	r.uncertain = make(map[string]bool)

	clusters, err := r.store.AllClusters(ctx)
	if err != nil {
		return err
	}
	for _, c := range clusters {
		if err := r.addCluster(ctx, c); err != nil {
			return err
		}
	}

	backups, err := r.store.AllBackups(ctx)
	if err != nil {
		return err
	}
	for _, b := range slices.Backward(backups) {
		quality := Expiring
		if b.State == types.BackupStateReady {
			quality = Archived
		}
		if _, err := r.addBackup(ctx, b, b.Scope.Account, quality); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (r *reader) addCluster(ctx context.Context, c *cloudhsm.Cluster) error {
	if !c.Serving() {
		return nil
	}

	latest, err := cloudhsm.LatestBackup(ctx, r.store, c)
	if errors.Is(err, cloudhsm.ErrNoBackup) {
		return nil
	}
	if err != nil {
		return err
	}

	listed, err := r.addBackup(ctx, latest, c.Scope.Account, Usable) // another account may have shared it
	r.inCluster[c.ID] = make(map[BackingKey]bool)
	for _, m := range listed {
		r.inCluster[c.ID][m.BackingKey] = true
		r.uncertain[c.ID] = m.Unlisted != ""
	}
	return err
}

// addBackup returns the key material that a cluster backup lists, and adds it if the contents are intact.
func (r *reader) addBackup(
	ctx context.Context, b *cloudhsm.Backup, account string, quality Quality,
) ([]Material, error) {
	if b.State == types.BackupStateDeleted || b.Content.Size == 0 {
		return nil, nil
	}

	listed, err := r.list(ctx, b, account)
	isBetter := func(m Material) bool { return r.copies[m] < quality }
	if err != nil || !slices.ContainsFunc(listed, isBetter) {
		return listed, err
	}

	err = cloudhsm.ReadContents(ctx, r.store, b, io.Discard)
	if _, corrupted := errors.AsType[*cloudhsm.BadBackup](err); corrupted {
		return listed, nil
	}
	for _, m := range listed {
		r.copies[m] = max(r.copies[m], quality)
	}
	return listed, err
}

func (r *reader) list(ctx context.Context, b *cloudhsm.Backup, account string) (listed []Material, _ error) {
	manifest, err := cloudhsm.ReadManifest(ctx, r.store, r.root, b)
	if errors.Is(err, cloudhsm.ErrNoManifest) {
		return []Material{{BackingKey: BackingKey{Account: account}, Unlisted: b.ID}}, nil
	}
	if err != nil {
		return nil, err
	}

	for _, k := range manifest.Keys {
		if k.Owner == hsmproto.KMSUser && k.Class == hsmproto.ClassSecret {
			id := BackingKey{account, hex.EncodeToString(k.ID)}
			listed = append(listed, Material{BackingKey: id, Hash: k.Hash})
		}
	}
	return listed, nil
}
