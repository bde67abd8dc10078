package cloudhsm

import (
	"context"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// maxUnseen limits the wait for HSMs whose hosts this node has not seen yet.
const maxUnseen = 5 * time.Second

// onLiveHsm calls f with one HSM after the other that holds every acknowledged write, until it succeeds.
func (s *Service) onLiveHsm(ctx context.Context, c *Cluster, f func(hsmID string) error) error {
	var err error = fault.New("ConflictException",
		"Cluster %s has no active HSM. See its StateMessage for the cause.", c.ID)

	for _, h := range s.liveHsms(ctx, c) {
		if err = f(h.ID); err == nil {
			return nil
		}
	}
	return err
}

// liveHsms returns the HSMs that answer and hold every acknowledged write. A node that has just
// started knows of none, so it waits for their hosts.
func (s *Service) liveHsms(ctx context.Context, c *Cluster) []Hsm {
	ctx, cancel := context.WithTimeout(ctx, maxUnseen)
	defer cancel()

	for {
		var live []Hsm
		unseen := false

		for _, h := range c.Hsms {
			switch health := s.fleet.Health(h.ID); {
			case !h.Member || !h.InStep:
			case health.Live:
				live = append(live, h)
			case health.Unseen:
				unseen = true
			}
		}

		if len(live) > 0 || !unseen || !delay.Sleep(ctx, s.timing.Tick) {
			return live
		}
	}
}
