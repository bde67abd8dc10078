package hsmclient

import (
	"errors"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

// TestIssuedIV uses an IV only with its HSM.
func TestIssuedIV(t *testing.T) {
	t.Parallel()
	fake, hsms := newFakeCluster(t, 2)
	c := fake.client(t, nil, hsms...)
	c.timing.connect, c.timing.login, c.timing.failover, c.timing.noReply = time.Minute, time.Minute, time.Minute, time.Minute
	must.Do(t, c.Connect(t.Context()))
	_, err := c.Login(t.Context(), kmsuser("password-1"))
	must.Do(t, err)
	eventually(t, c, "both have a login", allLoggedIn(2))
	encryption := serve
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		switch {
		case op == hsmproto.OpIssueIV && h != hsms[1]:
			return refuseUnavailable
		case op == hsmproto.OpEncrypt:
			return encryption
		}
		return serve
	})
	encrypt := func() error {
		iv, err := c.IssueIV(t.Context(), 1)
		must.Do(t, err)
		_, err = c.EncryptWith(t.Context(), iv, hsmproto.CryptRequest{Reference: 1})
		return err
	}
	for range 2 * turn {
		must.Do(t, encrypt())
	}
	fake.mu.Lock()
	encryption = refuseNotLoggedIn
	fake.mu.Unlock()
	if err := encrypt(); err == nil || errors.Is(err, ErrNotLoggedIn) {
		t.Errorf("after the end of one session: %v", err)
	}
	if n := hsms[0].count(hsmproto.OpEncrypt); n > 0 {
		t.Errorf("the other HSM got %d plaintexts", n)
	}
}
