package cloudhsm

import (
	"context"
	"slices"
)

// Losses returns the clusters whose newest users and keys are gone if only the given HSMs remain.
func (s *Service) Losses(ctx context.Context, remaining []string) (lost []ClusterBackup, err error) {
	all, err := s.store.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	backups, err := s.store.AllBackups(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		gone := func(h Hsm) bool { return h.Member && !slices.Contains(remaining, h.ID) }
		complete := func(h Hsm) bool { return h.Member && h.InStep && !gone(h) }
		if slices.ContainsFunc(c.Hsms, gone) && !slices.ContainsFunc(c.Hsms, complete) {
			lost = append(lost, ClusterBackup{Cluster: c, Backup: c.latestBackup(backups)})
		}
	}
	return lost, nil
}

// StartAgain gives up what the HSMs of a cluster have. They are made anew from its newest backup.
func (s *Service) StartAgain(ctx context.Context, c *Cluster) error {
	err := s.store.Change(ctx, nil, func(tx Tx) error {
		now, err := tx.Cluster(c.Scope, c.ID)
		if err != nil {
			return err
		}
		if err := now.rebuild(tx, s.now()); err != nil {
			return err
		}
		return tx.Update(now)
	})
	s.wake(c.Scope, c.ID)
	return err
}

// Describe says what a backup has, for the question whether its cluster may be made from it.
func (b ClusterBackup) Describe() string {
	if b.Backup == nil {
		return b.Cluster.ID + " has no backup"
	}
	return b.Cluster.ID + " has " + b.Backup.ID + " of " + b.Backup.Created.UTC().Format("2006-01-02 15:04 MST")
}
