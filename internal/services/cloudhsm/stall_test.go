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
	active, stalled := member("b"), stalledMember("b")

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

func stalledMember(id string) Hsm {
	h := member(id)
	h.State, h.StateMessage = types.HsmStateDegraded, MessageStalled
	return h
}

// The doctor would advise killing a process that is dead, or that is joining its cluster again.
func TestOtherFailuresReplaceTheStall(t *testing.T) {
	a, b := member("a"), stalledMember("b")

	for name, s := range map[string]*situation{
		"fenced":     at(serves, a, b).with("b", dead(time.Minute)),
		"all down":   at(serves, b, a).with("a", dead(time.Minute)).with("b", dead(time.Minute)),
		"taken over": at(serves, a, b).with("a", unled(time.Minute)).with("b", unled(time.Minute)),
	} {
		next, _ := s.decide()
		if next == nil || next.hsm("b").Stalled() || next.hsm("b").State != types.HsmStateDegraded {
			t.Errorf("%s: the cluster is recorded as %+v", name, next)
		}
	}
}

func TestHealthyHsmIsPreferred(t *testing.T) {
	s := at(serves, stalledMember("a"), member("b")).with("b", applied(1))
	s.lags = s.findLags(nil)

	if h := s.liveInStep(""); h.ID != "b" {
		t.Errorf("%s is chosen", h.ID)
	}
	if h := s.liveInStep("b"); h == nil {
		t.Error("the stalled HSM does not count as a copy of the acknowledged changes")
	}
}
