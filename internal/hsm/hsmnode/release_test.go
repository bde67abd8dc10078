package hsmnode

import (
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
)

// halfUpgraded returns a cluster with the user cu, whose second HSM is of 0.4.0.
func halfUpgraded(t *testing.T) (f *fleet, first, second *process) {
	t.Helper()
	f = newCluster(t, 1, "cu")
	first, second = f.hsms[0], f.plan(hsmproto.CreateJoin)
	second.env = []string{earlier + "=0.4.0"}
	second.start()
	t.Cleanup(second.end)
	f.setMembers(first, second)
	second.until("joined", voters(2))
	return f, first, second
}

// TestEarlierRelease checks that a cluster has either an HSM of 0.3.0 or keys that it cannot read.
func TestEarlierRelease(t *testing.T) {
	t.Parallel()
	f := newClusterInMode(t, modeNonFIPS, 1, "cu")
	first := f.hsms[0]
	addEarlier := func() *process {
		p := f.plan(hsmproto.CreateJoin)
		p.env = []string{earlier + "=0.3.0"}
		p.start()
		t.Cleanup(p.end)
		return p
	}
	upgrade := func(p *process) {
		p.end()
		p.env = nil
		p.start()
	}
	second := addEarlier()
	f.setMembers(first, second)
	second.until("joined", voters(2))
	u := first.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	u.mustAdd(&hsmproto.GeneratePairRequest{Curve: "P-256"})
	newer := []*hsmproto.GeneratePairRequest{
		{Ed25519: true}, {Curve: "P-256", Public: hsmproto.NewKey{Extras: hsmproto.Extras{hsmproto.ExtraSubject: []byte("subject")}}},
	}
	for _, q := range newer {
		if _, err := u.addKey(q); err == nil || !strings.Contains(err.Error(), "hsm-2 has an earlier release") {
			t.Errorf("%+v: %v", q, err)
		}
	}
	upgrade(second)
	for _, q := range newer {
		wait.Within(t, maxWait, "a new key", func() bool { _, err := u.addKey(q); return err == nil }) // the HSMs may be electing a leader
	}

	// The leader adds members in their order, so it has decided on the third when the fourth has joined.
	third, fourth := addEarlier(), f.add(hsmproto.CreateJoin)
	f.setMembers(f.hsms...)
	fourth.until("joined", joined)
	if s, err := third.status(); err != nil || s.Joined {
		t.Errorf("the HSM of 0.3.0 is %+v, %v", s, err)
	}
	upgrade(third)
	third.until("joined", voters(4))
}
