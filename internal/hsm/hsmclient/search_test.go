package hsmclient

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// machines connects ports of three machines to fake HSMs. All other ports refuse connections.
type machines struct {
	mu    sync.Mutex
	ports map[string]*fakeHsm
	dials map[string]int
}

func newMachines() *machines {
	return &machines{ports: make(map[string]*fakeHsm), dials: make(map[string]int)}
}

// run lets an HSM answer at an address.
func (m *machines) run(address string, h *fakeHsm, clusterID string, members ...string) {
	h.mu.Lock()
	h.clusterID, h.members = clusterID, members
	h.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ports[address] = h
}

func (m *machines) dialled() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.dials)
}

func (m *machines) configure(cfg *Config) {
	cfg.Addresses, cfg.Machines, cfg.ClusterID, cfg.Refresh = nil, []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}, "ours", time.Hour
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		m.mu.Lock()
		h := m.ports[address]
		m.dials[address]++
		m.mu.Unlock()
		if h == nil {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, h.address)
	}
}

// client returns a client that takes no HSM for lost only because the test's machine is busy.
func (m *machines) client(t *testing.T, fake *fakeCluster) *Cluster {
	c := fake.client(t, m.configure)
	c.timing.connect, c.timing.failover, c.timing.noReply, c.timing.lookup = time.Minute, time.Minute, time.Minute, time.Minute
	return c
}

func wantAddresses(t *testing.T, c *Cluster, want ...string) {
	t.Helper()
	var got []string
	for _, s := range c.State() {
		got = append(got, s.Address)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the client uses %v, want %v", got, want)
	}
}

func TestSearchFindsOnlyMembers(t *testing.T) {
	fake, hsms := newFakeCluster(t, 5)
	_, strangers := newFakeCluster(t, 1)
	m := newMachines()
	m.run("192.0.2.1:2200", strangers[0], "ours", "x") // another CA
	m.run("192.0.2.1:2202", hsms[0], "clone", "x")
	m.run("192.0.2.1:2204", hsms[1], "ours", "a", "b")
	m.run("192.0.2.2:2299", hsms[2], "ours", "b", "a")
	m.run("192.0.2.3:2200", hsms[3], "ours", "a", "b", "c") // fenced
	client := m.client(t, fake)
	must.Do(t, client.Connect(t.Context()))
	wantAddresses(t, client, "192.0.2.1:2204", "192.0.2.2:2299")

	before := m.dialled()
	must.Do(t, client.Refresh(t.Context()))
	if !maps.Equal(m.dialled(), before) {
		t.Error("the client tried ports although it had all HSMs")
	}

	m.run("192.0.2.1:2204", hsms[1], "ours", "a", "b", "d")
	m.run("192.0.2.2:2299", hsms[2], "ours", "a", "b", "d")
	m.run("192.0.2.3:2200", hsms[3], "clone", "x")
	must.Do(t, client.Refresh(t.Context())) // the new member cannot be reached yet
	wantAddresses(t, client, "192.0.2.1:2204", "192.0.2.2:2299")
	m.run("192.0.2.3:2202", hsms[4], "ours", "a", "b", "d")
	must.Do(t, client.Refresh(t.Context()))
	wantAddresses(t, client, "192.0.2.1:2204", "192.0.2.2:2299", "192.0.2.3:2202")
}

// TestPortPassesToAnotherCluster checks that a client which reconnects sends its password to no other cluster of the same CA.
func TestPortPassesToAnotherCluster(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	const address = "192.0.2.1:2200"
	m := newMachines()
	m.run(address, hsms[0], "ours", "a")
	client := m.client(t, fake)
	must.Do(t, client.Connect(t.Context()))
	_, err := client.Login(t.Context(), kmsuser("password-1"))
	must.Do(t, err)
	m.run(address, hsms[1], "clone", "a")
	hsms[0].kill()
	refused := func() bool {
		if hsms[1].count(hsmproto.OpLogin) > 0 {
			t.Fatalf("the client logged in to the other cluster: %+v", client.State())
		}
		return errors.Is(client.State()[0].Err, errOtherCluster)
	}
	if !wait.Poll(time.Minute, refused) {
		wait.Timeout(t, "the client did not refuse the other cluster: %+v", client.State())
	}
}

// TestSearchFindsHsmThatReturns uses the settings of cloudhsm-cli, whose interactive mode may outlast a restart of an HSM.
func TestSearchFindsHsmThatReturns(t *testing.T) {
	fake, hsms := newFakeCluster(t, 2)
	m := newMachines()
	m.run("192.0.2.1:2200", hsms[0], "ours", "a", "b")
	client := m.client(t, fake)
	client.cfg.Refresh = -1
	must.Do(t, client.Connect(t.Context()))
	m.run("192.0.2.2:2200", hsms[1], "ours", "a", "b")
	eventually(t, client, "a search finds the second HSM", func(states []HsmState) bool { return len(states) == 2 })
}

func TestSearchSaysWhatItTried(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	_, strangers := newFakeCluster(t, 2)
	m := newMachines()
	m.run("192.0.2.1:2200", hsms[0], "clone", "x")
	m.run("192.0.2.1:2201", strangers[0], "ours", "x")
	m.run("192.0.2.2:2200", strangers[1], "ours", "x")
	err := m.client(t, fake).Connect(t.Context())
	want := []string{
		"192.0.2.1:2200-2299 (an HSM of another cluster)",
		"192.0.2.2:2200-2299 (a certificate that the configured CA did not sign)",
		"192.0.2.3:2200-2299 (connection refused)",
	}
	if !errors.Is(err, ErrUnreachable) || !slices.Equal(Tried(err), want) {
		t.Errorf("%v: %q", err, Tried(err))
	}
}
