package cloudhsm

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// startPoll is the interval of AwaitStart. It is shorter than the time that an HSM needs to start.
const startPoll = 25 * time.Millisecond

// AwaitStart waits while the HSMs of a cluster are starting together with the control plane. It returns once an ACTIVE one accepts logins.
// If none does within the time that the control plane gives HSMs for their start, it returns too, because then something else is wrong.
// HSMs that are made anew, as after a restore, get more time.
//
// The result is the latest record of the cluster that could be read.
func (s *Service) AwaitStart(ctx context.Context, c *Cluster) *Cluster {
	serving := func(h Hsm) bool { return s.servesClients(c, h) }
	limit := s.timing.Grace
	if slices.ContainsFunc(c.Hsms, func(h Hsm) bool { return h.State == types.HsmStateCreateInProgress }) {
		limit = makeTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tick := time.NewTicker(startPoll)
	defer tick.Stop()
	for {
		now, err := s.store.Cluster(ctx, c.Scope, c.ID)
		if err != nil {
			return c // connecting reports errors
		}

		c = now
		if slices.ContainsFunc(c.ActiveHsms(), serving) {
			return c
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return c
		}
	}
}
