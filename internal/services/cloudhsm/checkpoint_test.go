package cloudhsm_test

import (
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// TestCheckpointTimes checks the delay and the interval of checkpoints in a cluster that always differs from its latest backup.
func TestCheckpointTimes(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.serving()
	p.awaitBackups(scope, "one", inStates(ready))
	c, err := p.service.Cluster(t.Context(), scope, id)
	p.must(err)
	changed := p.now()
	p.must(p.fleet.set(c.Hsms[0].ID, func(s *hsmproto.StatusReply) { s.Progress.Applied, p.fleet.digest = 1, "changed" }))
	first := p.nextCheckpoint(c, "")
	second := p.nextCheckpoint(c, first.ID)
	const rounding = time.Millisecond
	if delay, interval := first.Created.Sub(changed), second.Created.Sub(first.Created); delay+rounding < 10*time.Second || interval+rounding < 2*time.Minute {
		t.Errorf("checkpoints after %v and a further %v", delay, interval)
	}
}

// nextCheckpoint advances the clock until the cluster's newest copy is another checkpoint. That must happen before the daily backup.
func (p *plane) nextCheckpoint(c *cloudhsm.Cluster, previous string) *cloudhsm.Backup {
	p.Helper()
	for tick := time.Tick(5 * time.Millisecond); p.now().Sub(c.LastBackup) < day/4; <-tick {
		p.advance(time.Second)
		copies, err := p.service.Copies(p.Context(), c)
		p.must(err)
		if b := copies[0]; b.Kind == cloudhsm.Checkpoint && b.ID != previous {
			return b
		}
	}
	p.Fatal("no checkpoint is made")
	return nil
}
