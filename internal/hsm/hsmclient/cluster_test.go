package hsmclient

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var encrypting = hsmproto.CryptRequest{ID: []byte{1}, Mechanism: hsmproto.MechanismXAES256GCM, Data: []byte("text")}

func TestCallsTakeTurns(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.patient(t, time.Minute, hsms...)
	for range 4 * turn {
		_, err := client.Encrypt(t.Context(), encrypting)
		must.Do(t, err)
	}
	if a, b := hsms[0].count(hsmproto.OpEncrypt), hsms[1].count(hsmproto.OpEncrypt); a != 2*turn || b != 2*turn {
		t.Errorf("the HSMs got %d and %d of %d calls", a, b, 4*turn)
	}
}

func TestConnectNeedsOneHsm(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	hsms[0].kill()
	client := fake.client(t, nil, hsms...)
	must.Do(t, client.Connect(t.Context()))
	hsms[1].kill()
	other := fake.client(t, nil, hsms...)
	err := other.Connect(t.Context())
	if !errors.Is(err, ErrUnreachable) {
		t.Fatalf("without any HSM: %v", err)
	}
	for _, h := range hsms {
		if !strings.Contains(err.Error(), h.address) {
			t.Errorf("the error does not name %s: %v", h.address, err)
		}
	}
}

// TestUntrustedHsmGetsNothing checks that the client verifies an HSM's certificate before it sends anything.
func TestUntrustedHsmGetsNothing(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	other, _ := newFakeCluster(t, 1)
	tests := map[string]func(*Config){
		"another CA":             func(c *Config) { c.TrustAnchor = other.authority.pem() },
		"another cluster's leaf": func(c *Config) { c.ClusterCertificate = leafPEM(other) },
		"expired":                func(c *Config) { c.Now = func() time.Time { return time.Now().AddDate(1, 0, 0) } },
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			err := fake.client(t, change, hsms...).Connect(t.Context())
			if !errors.Is(err, ErrUntrusted) || errors.Is(err, ErrUnreachable) {
				t.Fatalf("%v", err)
			}
			if len(hsms[0].asked) != 0 {
				t.Error("a request was sent")
			}
		})
	}
	exact := func(c *Config) { c.ClusterCertificate = leafPEM(fake) }
	must.Do(t, fake.client(t, exact, hsms...).Connect(t.Context()))
}

// TestOtherCertificatesOfTheCustomersCA checks that a web server with a certificate of the customer's CA cannot pose as
// an HSM and collect passwords.
func TestOtherCertificatesOfTheCustomersCA(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	hsms[0].kill()
	fake.identity = fake.authority.issue(t, "www.example.com")
	hsms[0].start()
	err := fake.client(t, nil, hsms...).Connect(t.Context())
	if !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), "www.example.com") {
		t.Errorf("a web server's certificate: %v", err)
	}
	// A CA may replace the name in the cluster's request. Then the certificate itself must be configured.
	for name, change := range map[string]func(*Config){
		"cluster certificate": func(c *Config) { c.ClusterCertificate = leafPEM(fake) },
		"trust anchor":        func(c *Config) { c.TrustAnchor = leafPEM(fake) },
	} {
		if err := fake.client(t, change, hsms...).Connect(t.Context()); err != nil {
			t.Errorf("known as %s: %v", name, err)
		}
	}
}

func leafPEM(c *fakeCluster) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.identity.Certificate[0]})
}

func TestNewRefusesBadTrust(t *testing.T) {
	fake, _ := newFakeCluster(t, 1)
	key, err := x509.MarshalPKCS8PrivateKey(fake.authority.key)
	must.Do(t, err)
	bad := map[string][]byte{
		"nothing": nil,
		"text":    []byte("hello"),
		"a key":   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"broken":  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte{1, 2}}),
	}
	for name, anchor := range bad {
		_, err := New(Config{Addresses: func(context.Context) ([]string, error) { return nil, nil }, TrustAnchor: anchor})
		if err == nil {
			t.Errorf("%s was accepted as a trust anchor", name)
		}
	}
}

func TestFailoverWithinACall(t *testing.T) {
	for name, what := range map[string]fate{
		"lost before": cutBefore, "lost after": cutAfter, "hung": ignore,
		"unavailable": refuseUnavailable, "login forgotten": refuseNotLoggedIn,
	} {
		t.Run(name, func(t *testing.T) {
			fake, hsms := newFakeCluster(t, 2)
			client := fake.connected(t, nil, hsms...)
			fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
				if h == hsms[0] && (op == hsmproto.OpEncrypt || what == ignore) {
					return what
				}
				return serve
			})
			for range 4 {
				text, err := client.Encrypt(t.Context(), encrypting)
				if err != nil || string(text) != "text" {
					t.Fatalf("%q, %v", text, err)
				}
			}
		})
	}
}

func TestKillUnderLoad(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	var done atomic.Bool
	var calls atomic.Int64
	errs := make(chan error, 64)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for !done.Load() {
				if _, err := client.Encrypt(t.Context(), encrypting); err != nil {
					errs <- err
					return
				}
				calls.Add(1)
			}
		})
	}
	for i := range 6 { // one HSM is always alive
		h := hsms[i%2]
		h.kill()
		eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[i%2].Connected })
		h.start()
		eventually(t, client, "logged in again", allLoggedIn(2))
	}
	done.Store(true)
	wg.Wait()
	close(errs)
	for err := range errs {
		t.Error(err)
	}
	if calls.Load() == 0 {
		t.Error("no call was made")
	}
}

func TestCallWaitsForARestart(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	hsms[0].kill()
	eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[0].Connected })
	result := make(chan error)
	go func() {
		_, err := client.Encrypt(t.Context(), encrypting)
		result <- err
	}()
	hsms[0].start()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestLongOutageFailsFast(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	client.timing.maxWait = 50 * time.Millisecond
	hsms[0].kill()
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrUnreachable) {
		t.Fatalf("first: %v", err)
	}
	<-time.After(client.timing.maxWait) // the first call may have begun before the client noticed the loss
	ended, cancel := context.WithCancel(t.Context())
	cancel() // a call that waits returns the error of its context
	if _, err := client.Encrypt(ended, encrypting); !errors.Is(err, ErrUnreachable) || errors.Is(err, context.Canceled) {
		t.Errorf("second: %v", err)
	}
}

func TestContextEndsWaiting(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	hsms[0].kill()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	_, err := client.Encrypt(ctx, encrypting)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
}

func TestNewHsmJoins(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	var mu sync.Mutex
	addresses := []string{hsms[0].address}
	client := fake.connected(t, func(c *Config) {
		c.Refresh = 10 * time.Millisecond
		c.Addresses = func(context.Context) ([]string, error) {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(addresses), nil
		}
	})
	set := func(list ...string) {
		mu.Lock()
		defer mu.Unlock()
		addresses = list
	}
	set(hsms[1].address, hsms[0].address)
	eventually(t, client, "both logged in", allLoggedIn(2))
	set(hsms[1].address)
	eventually(t, client, "only the new one", func(s []HsmState) bool { return len(s) == 1 && s[0].Address == hsms[1].address })
	_, err := client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
}

func TestSessionsAreLimited(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	reports := 0
	client := fake.connected(t, func(c *Config) { c.MaxSessions, c.Refused = 2, func() { reports++ } }, hsms...)
	client.sessions.busy.Add(2)
	for range 2 {
		if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrNoSession) {
			t.Fatalf("with all sessions in use: %v", err)
		}
	}
	if reports != 1 {
		t.Errorf("2 refusals within a minute were reported %d times instead of once", reports)
	}
	client.sessions.busy.Add(-1)
	if _, err := client.Encrypt(t.Context(), encrypting); err != nil {
		t.Fatalf("with one session free: %v", err)
	}
	if n := client.sessions.busy.Load(); n != 1 {
		t.Errorf("%d sessions in use afterwards instead of 1", n)
	}
}

func TestLostReplyOfGenerateKey(t *testing.T) {
	for name, what := range map[string]fate{"before": cutBefore, "after": cutAfter} {
		t.Run(name, func(t *testing.T) {
			fake, hsms := newFakeCluster(t, 2)
			client := fake.connected(t, nil, hsms...)
			fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
				if h == hsms[0] && op == hsmproto.OpGenerateKey {
					return what
				}
				return serve
			})
			key, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32})
			if err != nil || key.Label != "l" {
				t.Fatalf("%+v, %v", key, err)
			}
			if len(fake.keys) != 1 {
				t.Errorf("%d keys were made", len(fake.keys))
			}
		})
	}
}

// A key that only some HSMs have could be lost with them.
func TestUnconfirmedKeyIsAmbiguous(t *testing.T) {
	t.Parallel()
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		switch {
		case op == hsmproto.OpGenerateKey && h == hsms[0]:
			return cutAfter
		case op == hsmproto.OpConfirm:
			return refuseUnavailable
		}
		return serve
	})
	if _, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32}); !errors.Is(err, ErrAmbiguous) {
		t.Error(err)
	}
}

// TestAllHsmsLeaveAndComeBack: the control plane lists no HSMs while all of them are restarting.
func TestAllHsmsLeaveAndComeBack(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	var gone atomic.Bool
	client := fake.connected(t, func(cfg *Config) {
		cfg.Refresh = -1
		cfg.Addresses = func(context.Context) ([]string, error) {
			if gone.Load() {
				return nil, nil
			}
			return []string{hsms[0].address}, nil
		}
	}, hsms...)
	gone.Store(true)
	hsms[0].kill()
	eventually(t, client, "no HSM is named", func(states []HsmState) bool { return len(states) == 0 })
	hsms[0].start()
	gone.Store(false)
	_, err := client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
}

// TestCallsLeaveAHangingHsm checks that calls switch to another HSM long before the heartbeat of a hanging HSM fails.
func TestCallsLeaveAHangingHsm(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.patient(t, quick.failover, hsms...)
	first, ignored := client.view.Load().loggedIn.links[0].member.address, make(chan struct{}, 1)
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		if h.address == first && op == hsmproto.OpEncrypt {
			delay.Wake(ignored)
			return ignore
		}
		return serve
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := client.Encrypt(ctx, encrypting) // it tries the sound HSM last, and so waits for it
	must.Do(t, err)
	select {
	case <-ignored:
	case <-ctx.Done():
		t.Error("the hanging HSM received no request")
	}
}

// TestCallsStayWithASilentHsm checks the two reasons against trying a second HSM after the default time.
func TestCallsStayWithASilentHsm(t *testing.T) {
	for name, c := range map[string]struct {
		failover   time.Duration
		secondSlow bool
	}{"the setting is longer": {time.Hour, false}, "the second is slow": {time.Millisecond, true}} {
		fake, hsms := newFakeCluster(t, 2)
		client := fake.connected(t, func(cfg *Config) { cfg.Failover = c.failover }, hsms...)
		fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
			if op == hsmproto.OpEncrypt {
				return ignore
			}
			return serve
		})
		var links []*link // copies, whose marks no heartbeat removes
		for _, l := range client.view.Load().loggedIn.links {
			links = append(links, &link{member: l.member, conn: l.conn})
		}
		links[1].slow.Store(c.secondSlow)
		ctx, cancel := context.WithTimeout(t.Context(), 2*client.timing.failover)
		_ = client.tryEach(ctx, links, hsmproto.OpEncrypt, &encrypting, nil) // no HSM answers
		cancel()
		if links[0].slow.Load() {
			t.Errorf("%s, and the call left the first HSM", name)
		}
	}
}

// TestCallsWaitForStartingHsms: HSMs refuse requests with UNAVAILABLE after a start until they have joined their
// cluster.
func TestCallsWaitForStartingHsms(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	refusals := 6
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op != hsmproto.OpEncrypt || refusals == 0 {
			return serve
		}
		refusals--
		return refuseUnavailable
	})
	_, err := client.Encrypt(t.Context(), encrypting)
	must.Do(t, err)
}

// TestGenerateKeyWithALaggingHsm: the client looks for the key that it may have generated, and one or all HSMs do not
// have it yet.
func TestGenerateKeyWithALaggingHsm(t *testing.T) {
	for _, test := range []struct {
		name    string
		lagging int // HSMs
		err     error
	}{{"one", 1, nil}, {"all", 2, ErrAmbiguous}} {
		t.Run(test.name, func(t *testing.T) {
			fake, hsms := newFakeCluster(t, 2)
			client := fake.connected(t, nil, hsms...)
			fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
				switch {
				case op == hsmproto.OpGenerateKey && h == hsms[0]:
					return serveThenRefuse
				case op == hsmproto.OpFindKeys && slices.Contains(hsms[:test.lagging], h):
					return lagging
				}
				return serve
			})
			for id := range byte(4) { // requests rotate over the HSMs
				client.changer.Store(0)
				key, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{id}, Length: 32})
				if !errors.Is(err, test.err) || err == nil && key.Label != "l" {
					t.Errorf("%+v, %v", key, err)
				}
			}
		})
	}
}

// TestLostReplyOfGenerateKeyWithoutID: a key without an id cannot be looked up, so the outcome stays unknown.
func TestLostReplyOfGenerateKeyWithoutID(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpGenerateKey {
			return cutAfter
		}
		return serve
	})
	_, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", Length: 32})
	if !errors.Is(err, ErrAmbiguous) {
		t.Errorf("%v", err)
	}
	if len(fake.keys) != 1 {
		t.Errorf("%d keys were made", len(fake.keys))
	}
}

func TestUnavailableGenerateKeyIsAmbiguous(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(_ *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpGenerateKey {
			return refuseUnavailable
		}
		return serve
	})
	_, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32})
	if !errors.Is(err, ErrAmbiguous) || !errors.Is(err, errUnavailable) {
		t.Errorf("%v", err)
	}
}

// TestGenerateKeyElsewhere checks that an HSM without contact to the others does not prevent new keys.
func TestGenerateKeyElsewhere(t *testing.T) {
	fake, hsms := newFakeCluster(t, 3)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		if h != hsms[2] && op == hsmproto.OpGenerateKey {
			return refuseUnavailable
		}
		return serve
	})
	_, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32})
	must.Do(t, err)
	_, err = client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "without an ID, it is not repeated", Length: 32})
	must.Do(t, err)
}

// TestLoginPending checks that callers can tell an HSM that answers from a disconnection.
func TestLoginPending(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, func(c *Config) {
		c.MayLogIn = func(context.Context) error { return errors.New("the database is away") }
	}, hsms...)
	hsms[0].kill()
	eventually(t, client, "loss noticed", func(s []HsmState) bool { return !s[0].Connected })
	if _, err := client.Encrypt(t.Context(), encrypting); !errors.Is(err, ErrUnreachable) || IsLoginPending(err) {
		t.Errorf("without a connection: %v", err)
	}
	hsms[0].start()
	eventually(t, client, "a call that lacks only the login", func([]HsmState) bool {
		_, err := client.Encrypt(t.Context(), encrypting)
		return errors.Is(err, ErrUnreachable) && IsLoginPending(err)
	})
}

func TestInfoOmitsHsmsThatHaveNotJoined(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		if h == hsms[0] && op == hsmproto.OpInfo {
			return refuseUnavailable
		}
		return serve
	})
	infos, err := client.Info(t.Context())
	if err != nil || len(infos) != 1 || infos[0].HsmID != hsms[1].address {
		t.Errorf("%+v, %v", infos, err)
	}
}

func TestLostReplyOfDeleteKey(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	key, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32})
	must.Do(t, err)
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		if h == hsms[0] && op == hsmproto.OpDeleteKey {
			return cutAfter
		}
		return serve
	})
	must.Do(t, client.DeleteKey(t.Context(), key.Reference))
	if hsms[0].count(hsmproto.OpDeleteKey) == 0 {
		t.Fatal("no reply was lost")
	}
	fake.setFate(nil)
	if err := client.DeleteKey(t.Context(), key.Reference); !errors.Is(err, errKeyNotFound) {
		t.Errorf("deleting a key that does not exist: %v", err)
	}
}

// TestChangesOfKeysAreAmbiguousAfterALostReply: the HSM may have changed the key before it went away, although all later attempts failed to
// connect.
func TestChangesOfKeysAreAmbiguousAfterALostReply(t *testing.T) {
	for op, change := range map[hsmproto.Op]func(*Cluster, uint64) error{
		hsmproto.OpDeleteKey: func(c *Cluster, key uint64) error { return c.DeleteKey(t.Context(), key) },
		hsmproto.OpChangeKey: func(c *Cluster, key uint64) error {
			return c.ChangeKey(t.Context(), hsmproto.ChangeKeyRequest{Reference: key})
		},
		hsmproto.OpShareKey: func(c *Cluster, key uint64) error {
			return c.ShareKey(t.Context(), hsmproto.ShareKeyRequest{Reference: key})
		},
	} {
		fake, hsms := newFakeCluster(t, 1)
		client := fake.connected(t, nil, hsms...)
		client.timing.maxWait = 50 * time.Millisecond
		key, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{Label: "l", ID: []byte{7}, Length: 32})
		must.Do(t, err)
		fake.setFate(func(_ *fakeHsm, called hsmproto.Op) fate {
			switch called {
			case op:
				return cutAfter
			case hsmproto.OpLogin:
				return cutBefore
			}
			return serve
		})
		if err := change(client, key.Reference); !errors.Is(err, ErrAmbiguous) {
			t.Errorf("operation %d: %v", op, err)
		}
	}
}

func TestOperations(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)
	infos, err := client.Info(t.Context())
	if err != nil || len(infos) != 2 || infos[0].HsmID != hsms[0].address {
		t.Errorf("Info: %+v, %v", infos, err)
	}
	users, err := client.Users(t.Context())
	if err != nil || len(users.Users) != 1 {
		t.Errorf("Users: %+v, %v", users, err)
	}
	random, err := client.Random(t.Context(), 17)
	if err != nil || len(random) != 17 {
		t.Errorf("Random: %d bytes, %v", len(random), err)
	}
	text, err := client.Decrypt(t.Context(), encrypting)
	if err != nil || string(text) != "text" {
		t.Errorf("Decrypt: %q, %v", text, err)
	}
	if _, err := client.CreateUser(t.Context(), "u", hsmproto.RoleAdmin, secret.FromString("1234567")); !errors.Is(err, refuse(hsmproto.CodeBadRequest)) {
		t.Errorf("the HSM's refusal was not returned: %v", err)
	}
}

func TestClosedCluster(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	client := fake.connected(t, nil, hsms...)
	must.Do(t, client.Close())
	must.Do(t, client.Close())
	for name, err := range map[string]error{
		"Connect": client.Connect(t.Context()),
		"Logout":  client.Logout(t.Context()),
		"Encrypt": func() error { _, err := client.Encrypt(t.Context(), encrypting); return err }(),
	} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func BenchmarkEncrypt(b *testing.B) {
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			fake, hsms := newFakeCluster(b, 2)
			client := fake.connected(b, nil, hsms...)
			client.timing = defaultTiming
			b.ReportAllocs()
			b.ResetTimer()
			var left atomic.Int64
			left.Store(int64(b.N))
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						if _, err := client.Encrypt(b.Context(), encrypting); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
		})
	}
}

// An HSM gives one connection only half of its CPUs for private keys.
func TestSignaturesAlternate(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	client := fake.connected(t, nil, hsms...)

	var signers sync.Map
	fake.setFate(func(h *fakeHsm, op hsmproto.Op) fate {
		if op == hsmproto.OpSign {
			signers.Store(h, true)
		}
		return serve
	})
	for range 2 {
		_, _ = client.Sign(t.Context(), encrypting) // the fake has no such key
	}

	for n, h := range hsms {
		if _, signed := signers.Load(h); !signed {
			t.Errorf("HSM %d received no request", n)
		}
	}
}
