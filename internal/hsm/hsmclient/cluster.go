package hsmclient

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Cluster is a client's connection to a cluster of HSMs. Its methods are safe for concurrent use.
type Cluster struct {
	cfg    Config
	timing timing
	dialer dialer

	view     atomic.Pointer[view]
	calls    atomic.Uint64 // decides whose turn it is
	private  atomic.Uint64 // the same, for calls that use private keys
	changer  atomic.Int64  // the connection that gets changes, as an argument of callNth
	sessions sessions

	// auth is locked (by a send) during logins and password changes, so that only one goroutine tries a wrong password.
	// Lock it before mu, never while holding mu.
	auth    chan struct{}
	missing chan struct{} // capacity 1; signals that an HSM is missing and the addresses should be looked up
	lookup  sync.Mutex    // held by Refresh, so that older addresses never replace newer ones

	life context.Context // ends with Close
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below and the replacement of view; never held while waiting
	started bool
	members map[string]*member // by address
	login   *login             // nil while logged out
}

// view is an immutable list of the live connections, ordered by address.
type view struct {
	connected group
	loggedIn  group
	changed   chan struct{} // closed when a newer view replaces this one
}

// group is a set of connections that are equally suitable for a call.
type group struct {
	links      []*link
	emptySince time.Time // zero if the group has connections or never had any
}

func newCluster(cfg Config, trust *trust) *Cluster {
	c := &Cluster{
		cfg:     cfg,
		timing:  defaultTiming,
		auth:    make(chan struct{}, 1),
		missing: make(chan struct{}, 1),
		members: make(map[string]*member),
	}
	c.dialer = dialer{cfg: &c.cfg, trust: trust, timing: &c.timing}
	c.sessions.cfg = &c.cfg
	if len(cfg.Machines) > 0 {
		c.cfg.Addresses = c.search
	}
	c.life, c.stop = context.WithCancel(context.Background())
	c.view.Store(&view{changed: make(chan struct{})})
	return c
}

// Connect dials all addresses at the same time. It succeeds if one HSM answers; the others are retried in the
// background. Otherwise it returns ErrUnreachable or ErrUntrusted with a reason for each address, or the error of
// Config.Addresses, and may be called again. If the Cluster is connected already, Connect does nothing.
func (c *Cluster) Connect(ctx context.Context) error {
	release, err := c.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	if c.isStarted() {
		return nil
	}
	addresses, err := c.dialer.addresses(ctx)
	if err != nil {
		return err
	}
	results := c.dialer.dialAll(ctx, addresses)
	if err := anyConnected(results); err != nil {
		return err
	}
	return c.start(results)
}

// start starts one goroutine for each HSM.
func (c *Cluster) start(results []dialled) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() != nil {
		for _, r := range results {
			if r.conn != nil {
				r.conn.Close()
			}
		}
		return ErrClosed
	}
	c.started = true
	for _, r := range results {
		c.addLocked(r)
	}
	c.publishLocked()
	c.wg.Go(c.followAddresses)
	return nil
}

func (c *Cluster) isStarted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.started
}

// addLocked adds an HSM and starts the goroutine that maintains its connection.
func (c *Cluster) addLocked(r dialled) {
	life, stop := context.WithCancel(c.life)
	m := &member{cluster: c, address: r.address, stop: stop, wake: make(chan struct{}, 1), err: r.err}
	if r.conn != nil {
		m.link = &link{member: m, conn: r.conn, certificate: r.certificate}
	}
	c.members[r.address] = m
	first := m.link
	c.wg.Go(func() { m.maintain(life, first) })
}

// publishLocked replaces the view with the current connections.
func (c *Cluster) publishLocked() {
	old := c.view.Load()
	fresh := &view{changed: make(chan struct{})}
	for _, m := range c.sortedLocked() {
		if m.link == nil {
			continue
		}
		fresh.connected.links = append(fresh.connected.links, m.link)
		if m.loggedIn {
			fresh.loggedIn.links = append(fresh.loggedIn.links, m.link)
		}
	}
	fresh.connected.setEmptySince(old.connected)
	fresh.loggedIn.setEmptySince(old.loggedIn)
	c.view.Store(fresh)
	close(old.changed)
}

// setEmptySince records when the group lost its last connection.
func (g *group) setEmptySince(old group) {
	switch {
	case len(g.links) > 0:
	case len(old.links) > 0:
		g.emptySince = time.Now()
	default:
		g.emptySince = old.emptySince
	}
}

func (c *Cluster) sortedLocked() []*member {
	return slices.SortedFunc(maps.Values(c.members), func(a, b *member) int { return strings.Compare(a.address, b.address) })
}

// followAddresses looks up the HSM addresses every Config.Refresh, when an HSM goes missing, and every timing.refresh
// while one is missing.
func (c *Cluster) followAddresses() {
	for {
		var due <-chan time.Time
		if wait := c.nextLookup(); wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-c.life.Done():
			return
		case <-due:
		case <-c.missing:
		}
		if err := c.Refresh(c.life); err != nil {
			c.cfg.Log.Warn("looking up the HSM addresses failed", "error", err)
		}
	}
}

// Refresh looks up the HSM addresses now. Connections to HSMs that are no longer listed are closed when it returns.
func (c *Cluster) Refresh(ctx context.Context) error {
	c.lookup.Lock()
	defer c.lookup.Unlock()
	addresses, err := c.dialer.addresses(ctx)
	if err != nil {
		return err
	}
	c.setAddresses(addresses)
	return nil
}

// nextLookup returns the time until the next address lookup. If it is not positive, the next lookup happens when an HSM
// goes missing.
func (c *Cluster) nextLookup() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.members) == 0 || slices.ContainsFunc(c.sortedLocked(), func(m *member) bool { return m.link == nil }) {
		return c.timing.refresh
	}
	if len(c.cfg.Machines) > 0 && c.cfg.Refresh < 0 { // a search leaves out HSMs that are away, so they are not missing
		return c.timing.refresh
	}
	return c.cfg.Refresh
}

// setAddresses adds new HSMs and drops HSMs that are no longer listed.
func (c *Cluster) setAddresses(addresses []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() != nil {
		return
	}
	for address, m := range c.members {
		if !slices.Contains(addresses, address) {
			m.stop()
			if m.link != nil {
				m.link.conn.Close()
			}
			delete(c.members, address)
		}
	}
	for _, address := range addresses {
		if c.members[address] == nil {
			c.addLocked(dialled{address: address, err: errNotDialled})
		}
	}
	c.publishLocked()
}

// Close ends all connections and logins and waits for all goroutines. Calls in progress fail. The error is always nil;
// it makes Cluster an io.Closer.
func (c *Cluster) Close() error {
	c.mu.Lock()
	c.stop()
	c.mu.Unlock()
	c.wg.Wait()
	c.auth <- struct{}{} // a login in progress fails soon, because its connection is closed
	defer func() { <-c.auth }()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLoginLocked(nil)
	return nil
}
