package cloudhsm

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

func applied(index uint64) func(*Health) {
	return func(h *Health) { h.Status.Progress.Applied = index }
}

// shorter is the only follower of a leader that waits for it to store an entry.
func shorter(h *Health) {
	h.Status.Progress.Applied = 20
	h.Status.LastIndex--
}

func TestStalledHsm(t *testing.T) {
	const (
		long     = stallTime + time.Second
		degrade  = "record ACTIVE 7 a:ACTIVE+ b:DEGRADED+"
		activate = "record ACTIVE 7 a:ACTIVE+ b:ACTIVE+"
	)
	active, stalled := member("b"), member("b")
	stalled.State, stalled.StateMessage = types.HsmStateDegraded, MessageStalled

	// Each case has two looks at a cluster. At the first, a has applied 20 entries, and b has 10.
	for name, c := range map[string]struct {
		b           Hsm
		first, then func(*Health) // further changes of b
		after       time.Duration
		want        string
	}{
		"stays behind":         {active, applied(10), applied(10), long, degrade},
		"stores nothing":       {active, shorter, shorter, long, degrade},
		"is briefly behind":    {active, applied(10), applied(10), stallTime, ""},
		"advances slowly":      {active, applied(10), applied(11), long, ""},
		"has just fallen back": {active, applied(20), applied(19), long, ""},
		"is idle":              {active, applied(20), applied(20), long, ""},
		"has just gone down":   {active, applied(10), dead(0), long, "run b"},
		"has no leader":        {active, applied(10), unled(0), long, ""},

		"is still stalled":   {stalled, applied(10), applied(10), time.Second, ""},
		"replays its log":    {stalled, applied(10), applied(5), time.Second, ""},
		"has just restarted": {stalled, applied(10), justStarted, time.Second, ""},
		"advances again":     {stalled, applied(10), applied(11), time.Second, activate},
	} {
		look := func(change func(*Health)) *situation {
			return at(serves, member("a"), c.b).with("a", applied(20)).with("b", applied(10)).with("b", change)
		}

		first := look(c.first)
		first.now = first.now.Add(-c.after)
		second := look(c.then)
		second.lags = second.findLags(first.findLags(nil))

		if got := planText(plan(*second)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFencedHsmIsNoLongerStalled(t *testing.T) {
	b := member("b")
	b.State, b.StateMessage = types.HsmStateDegraded, MessageStalled

	next, _ := at(serves, member("a"), b).with("b", dead(time.Minute)).decide()
	if h := next.hsm("b"); h.Member || h.StateMessage == MessageStalled {
		t.Errorf("the HSM is recorded as %+v", h)
	}
}
