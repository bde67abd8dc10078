package cloudhsm

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
)

// Rebuild changes the clusters of a restored database, whose HSMs are gone. The HSMs of activated clusters are made anew from the newest
// backup. Other clusters lose theirs and begin again.
func Rebuild(ctx context.Context, store Store, now time.Time) error {
	return changeClusters(ctx, store, func(tx Tx, c *Cluster) error { return c.rebuild(tx, now) })
}

// DeferRebuild covers the corrupted clusters that Rebuild skips: their keepers rebuild them after
// the repair. No part of a corrupted row is reliable, so their HSMs are identified by the network
// interfaces that no intact cluster uses. enis are all interfaces of the restored database.
func DeferRebuild(ctx context.Context, store Store, enis []string) error {
	intact, err := store.AllClusters(ctx)
	if fault.UnlessNoProof(err) != nil {
		return err
	}

	var pending []string
	if err != nil {
		pending = slices.Clone(enis)
	}
	for _, c := range intact {
		pending = slices.DeleteFunc(pending, c.usesInterface)
	}
	return store.Change(ctx, nil, func(tx Tx) error { return tx.SetPendingRebuilds(pending) })
}

func (c *Cluster) usesInterface(eni string) bool {
	return slices.ContainsFunc(c.Hsms, func(h Hsm) bool { return h.EniID == eni })
}

// rebuildIfPending completes DeferRebuild, unless one of the cluster's HSMs exists by now.
func (k *keeper) rebuildIfPending(ctx context.Context, seen *Cluster) error {
	exists := func(h Hsm) bool {
		return h.Member && k.fleet.HasFolder(h.ID) && !k.fleet.Health(h.ID).Forgotten
	}
	if len(seen.Hsms) == 0 || slices.ContainsFunc(seen.Hsms, exists) {
		return nil
	}

	return k.store.Change(ctx, nil, func(tx Tx) error {
		c := seen.clone()
		pending, err := tx.PendingRebuilds()
		if err != nil || !slices.ContainsFunc(pending, c.usesInterface) {
			return err
		}

		if err := tx.SetPendingRebuilds(slices.DeleteFunc(pending, c.usesInterface)); err != nil {
			return err
		}
		if err := c.rebuild(tx, k.now()); err != nil {
			return err
		}
		return tx.Update(c)
	})
}

// RemoveHSMs removes the HSMs of a restored database after Rebuild, for an installation that runs none. As after DeleteHsm, a new HSM is made
// from the newest backup.
func RemoveHSMs(ctx context.Context, store Store) error {
	return changeClusters(ctx, store, func(_ Tx, c *Cluster) error {
		c.Hsms = nil
		return c.settleState()
	})
}

// changeClusters changes each cluster in a transaction of its own.
func changeClusters(ctx context.Context, store Store, change func(Tx, *Cluster) error) error {
	all, err := fault.SkipCorrupted(store.AllClusters(ctx))
	if err != nil {
		return err
	}
	for _, c := range all {
		err := store.Change(ctx, nil, func(tx Tx) error {
			next := c.clone()
			if err := change(tx, next); err != nil {
				return err
			}
			return tx.Update(next)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) rebuild(tx Tx, now time.Time) error {
	c.Epoch++
	c.TakeOver, c.MinGroup, c.Leaderless = "", 0, false
	switch c.State {
	case types.ClusterStateUninitialized, types.ClusterStateInitializeInProgress, types.ClusterStateInitialized:
		c.Hsms = nil
		return c.startOver()
	}
	for i := range c.Hsms {
		h := &c.Hsms[i]
		h.Incarnation, h.Member, h.InStep = Incarnation{}, false, false
		if h.State != types.HsmStateDeleteInProgress {
			h.State, h.StateMessage = types.HsmStateCreateInProgress, ""
		}
	}
	// A backup file has the newest backup together with an older record of the cluster, in which that backup may still be in progress.
	b, err := tx.Backup(c.Scope, c.Backup)
	if err == nil && b.State == types.BackupStateReady {
		c.Backup = ""
	}
	if err := c.abandonBackup(tx, now); err != nil {
		return err
	}
	return c.settleState()
}

// startOver makes a cluster that was not activated UNINITIALIZED after it has lost its last HSM.
func (c *Cluster) startOver() error {
	c.clearHsmCertificates()
	c.ClusterCertificate, c.TrustAnchor = "", ""
	return c.enter(types.ClusterStateUninitialized, "")
}

// ErrNoBackup is returned by CopyLatestBackup.
var ErrNoBackup = errors.New("the cluster has no backup")

// LatestBackup returns the backup from which a cluster would be restored, or ErrNoBackup.
func LatestBackup(ctx context.Context, store Store, c *Cluster) (*Backup, error) {
	all, err := fault.SkipCorrupted(store.AllBackups(ctx))
	if err != nil {
		return nil, err
	}
	b := c.latestBackup(all)
	if b == nil {
		return nil, ErrNoBackup
	}
	return b, nil
}

// CopyLatestBackup writes the contents of the backup that the first HSM of a restored cluster is made from. It returns ErrNoBackup or
// *BadBackup if the HSM could not be made.
func CopyLatestBackup(ctx context.Context, store Store, c *Cluster, to io.Writer) error {
	b, err := LatestBackup(ctx, store, c)
	if err != nil {
		return err
	}
	return ReadContents(ctx, store, b, to)
}
