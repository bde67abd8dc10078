package cloudhsm_test

import (
	"errors"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// justStarted returns a cluster whose only HSM is running, but becomes visible a moment later.
func (p *plane) justStarted() *cloudhsm.Cluster {
	c, err := p.service.Cluster(p.Context(), scope, p.serving())
	p.must(err)

	id := c.Hsms[0].ID
	c.Hsms[0].InStep = true
	running := p.fleet.Health(id)

	p.fleet.setHealth(id, cloudhsm.Health{Unseen: true, Since: time.Now()})
	time.AfterFunc(100*time.Millisecond, func() { p.fleet.setHealth(id, running) })
	return c
}

func TestNewNodeAsksUnseenHSMs(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})

	// The fake HSM has no manifest.
	_, err := p.service.CompareWithFile(t.Context(), p.justStarted(), nil, nil)
	if !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("the HSM was not asked: %v", err)
	}
}

func TestClosingWaitsForUnseenHSMs(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	id := p.justStarted().Hsms[0].ID

	p.must(p.service.FollowClosing(t.Context()))
	if !p.fleet.Health(id).Live {
		t.Error("FollowClosing returned before it could reach the HSM")
	}
}

func TestAwaitStartReturnsNewHSMs(t *testing.T) {
	p := newPlane(t, cloudhsm.Quotas{})
	earlier, err := p.service.Cluster(t.Context(), scope, p.serving())
	p.must(err)

	p.must(p.fleet.set(earlier.Hsms[0].ID, func(s *hsmproto.StatusReply) {
		s.Activated, s.Leader = true, s.IncarnationID
	}))
	earlier.Hsms = nil

	latest := p.service.AwaitStart(t.Context(), earlier)
	if got := len(latest.ActiveHsms()); got != 1 {
		t.Errorf("got %d active HSMs, want 1", got)
	}
}
