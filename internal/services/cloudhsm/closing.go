package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// FollowClosing makes the HSMs of all clusters refuse changes of users and keys if the installation is closed, and accept them if it is open.
// After it has returned for a closed installation, a new backup has every change that a cluster ever acknowledges.
//
// It waits for a member that does not answer until that is fenced. It does not wait for a cluster in which no member answers: that cannot be
// backed up, and its HSMs follow when they start.
func (s *Service) FollowClosing(ctx context.Context) error {
	clusters, incomplete := s.store.AllClusters(ctx)
	if err := fault.UnlessNoProof(incomplete); err != nil {
		return err
	}

	all, ctx := errgroup.WithContext(ctx)
	for _, c := range clusters {
		for _, h := range c.Hsms {
			all.Go(func() error { return s.followClosing(ctx, c, h.ID) })
		}
	}
	return cmp.Or(all.Wait(), incomplete)
}

func (s *Service) followClosing(ctx context.Context, c *Cluster, hsmID string) error {
	for {
		failure := s.fleet.FollowClosing(ctx, hsmID)
		if failure == nil {
			return nil
		}
		now, err := s.store.Cluster(ctx, c.Scope, c.ID)
		if errors.Is(err, fault.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		mayAnswer := func(h Hsm) bool {
			health := s.fleet.Health(h.ID)
			return h.Member && (health.Live || health.Unseen)
		}
		if h := now.hsm(hsmID); h == nil || !h.Member || !slices.ContainsFunc(now.Hsms, mayAnswer) {
			return nil
		}
		if !delay.Sleep(ctx, s.timing.Tick) {
			return fmt.Errorf("waiting for HSM %s: %w: %w", hsmID, failure, ctx.Err())
		}
	}
}
