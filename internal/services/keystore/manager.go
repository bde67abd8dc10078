// Package keystore connects custom key stores of type AWS_CLOUDHSM to their clusters. The Manager serves the six
// operations on key stores (see rows.go) and manages their connections (link.go, attempt.go, rotation.go). As a
// keys.KeyStores it also performs the cryptographic operations of their keys (material.go).
//
// A Record holds the state of a store, and package connection defines the valid transitions. All changes of records go
// through Manager.change, which then starts or stops connections to match the record. So operations, background work
// and the start after a crash share the same code.
//
// Stores of type EXTERNAL_KEY_STORE have a proxy in place of a cluster. What differs for them is in the files external*.go.
// So a key with a key store is not always in a cluster: code that needs a cluster must test the key's origin or the store's type.
//
// The password of kmsuser is unsealed only during an attempt to connect, for a maintenance session (maintenance.go), and in package hsmclient.
package keystore

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/keystore/connection"
)

// maxStores is AWS's default quota of custom key stores per account and Region.
const maxStores = 10

// Config configures a Manager. Store, Clusters and Sealer are required.
type Config struct {
	Store    Store
	Clusters Clusters
	Network  Network // nil: stores have no network interfaces in the VPC
	Sealer   rootkey.Key
	// Dial connects maintenance sessions to an HSM without the store's network interfaces. It may be nil.
	Dial func(ctx context.Context, clusterID, address string) (net.Conn, error)
	// Supervisor names the supervisor of the HSM at an address in a cluster, for hsmclient.Config; nil accepts any.
	Supervisor func(clusterID, address string) string
	// ClientCertificate is that of hsmclient.Config.
	ClientCertificate func() *tls.Certificate
	// Open creates a pool; the default is hsmclient.New.
	Open func(hsmclient.Config) (Pool, error)
	Now  func() time.Time
	Log  *slog.Logger
	// Refused is called when a store has no free session, for hsmclient.Config.
	Refused func()
	// KeysChanged is called after an inventory that may have changed the states of KMS keys.
	KeysChanged func()
	// OperationsPerSecond limits the cryptographic operations of each store. Zero means no limit. AWS's quota is 1,800.
	OperationsPerSecond float64
	// MaxStores is the quota of custom key stores per account and Region; the default is 10, as in AWS.
	MaxStores int
	Timing    Timing
	// Proxies is the way to the proxies of external key stores. Observer may be nil.
	Proxies  xks.Network
	Observer ProxyObserver
	// Shared is set if other processes manage the same stores.
	Shared *Shared
}

// Timing holds the timeouts and intervals of a Manager. They use the machine's clock. Defaults are in parentheses.
type Timing struct {
	// Retry is how long an attempt to connect retries after transient errors (15 s). A cluster that lost one of two
	// HSMs needs several seconds to recover.
	Retry time.Duration
	// Attempt limits the duration of an attempt to connect (2 min).
	Attempt time.Duration
	// Backoff is the first delay between retries. It doubles up to MaxBackoff (50 ms, 1 s).
	Backoff, MaxBackoff time.Duration
	// Restore is how long after a start operations wait for connections that are being restored (25 s). HSMs need this
	// time to boot and elect a leader. The timeouts of the AWS SDKs are longer.
	Restore time.Duration
	// Teardown is how long DisconnectCustomKeyStore waits for the logout before it returns (3 s).
	Teardown time.Duration
	// Inventory is the interval at which a connected store's keys are compared with those in its cluster (5 min).
	Inventory time.Duration
	// Notice is how long after a change other processes may still log in to the cluster of a store, or use a login (1.5 s).
	Notice time.Duration
	// Health is the interval at which the proxy of a connected store is asked for its health (1 min).
	Health time.Duration
	// Trial is how long a key of an external key store encrypts after its test ciphertext was tried (2 s).
	Trial time.Duration
}

func (t *Timing) complete() {
	for _, d := range []struct {
		value    *time.Duration
		standard time.Duration
	}{
		{&t.Retry, 15 * time.Second}, {&t.Attempt, 2 * time.Minute},
		{&t.Backoff, 50 * time.Millisecond}, {&t.MaxBackoff, time.Second},
		{&t.Restore, 25 * time.Second}, {&t.Teardown, 3 * time.Second}, {&t.Inventory, 5 * time.Minute},
		{&t.Notice, 1500 * time.Millisecond}, {&t.Health, time.Minute}, {&t.Trial, 2 * time.Second},
	} {
		if *d.value == 0 {
			*d.value = d.standard
		}
	}
}

// Manager manages the custom key stores of an installation. It is safe for concurrent use.
type Manager struct {
	store       Store
	clusters    Clusters
	network     Network
	dial        func(ctx context.Context, clusterID, address string) (net.Conn, error)
	sealer      rootkey.Key
	supervisor  func(clusterID, address string) string
	identity    func() *tls.Certificate
	refused     func()
	keysChanged func()
	open        func(hsmclient.Config) (Pool, error)
	now         func() time.Time
	log         *slog.Logger
	rate        float64
	maximum     int // quota of stores per account and Region
	timing      Timing
	proxies     xks.Network
	observer    ProxyObserver
	probeLog    *quota.Limiter
	shared      *Shared         // nil if this is the only process
	instance    []byte          // of hsmclient.Config
	grace       Grace           // of shared; may be nil
	noticed     chan *time.Time // capacity 1; other processes have changed records. The value is graceEnd at that time.
	reloads     chan struct{}   // capacity 1; Reload was called

	readDue atomic.Pointer[time.Time]                       // the value of the oldest notice after which the records were not read, or nil
	tests   atomic.Pointer[map[ExternalKey]*xks.Ciphertext] // see keepTestCiphertexts

	life context.Context // canceled by Close
	stop context.CancelFunc
	work sync.WaitGroup // goroutines of links and teardowns

	// view is read by cryptographic operations without a lock. It is replaced, never modified.
	view atomic.Pointer[map[string]*entry]
	// mu is held during every transaction on records and until its result is published, so that views have the same
	// order as commits.
	mu sync.Mutex
	// starting is true while Start runs. mu guards it.
	starting bool
	// incomplete is true if the last read missed a key store, and rechecking while recheck runs.
	// mu guards both.
	incomplete, rechecking bool
	// leading is the context of the work that only one process may do: attempts to connect, and disconnects. It is nil while another
	// process does it. mu guards it.
	leading context.Context
}

// entry is a store in a view.
type entry struct {
	record   *Record
	usable   bool            // the store's state allows cryptographic operations
	link     *link           // set while CONNECTED, and in the process that connects the store while CONNECTING
	tornDown chan struct{}   // set while DISCONNECTING: closed after the teardown
	lead     context.Context // of the teardown; nil if another process does it
	limit    *quota.Limiter

	// An external key store has proxy in place of link. While it is CONNECTED, it also has client or clientErr.
	proxy     *proxyLink
	client    *xks.Client
	clientErr error
}

// New returns a Manager. Start must be called before it is used.
func New(c Config) *Manager {
	m := &Manager{
		store: c.Store, clusters: c.Clusters, network: c.Network, sealer: c.Sealer, supervisor: c.Supervisor, refused: c.Refused, open: c.Open,
		identity: c.ClientCertificate, keysChanged: c.KeysChanged, dial: c.Dial,
		now: c.Now, log: c.Log, rate: c.OperationsPerSecond, maximum: cmp.Or(c.MaxStores, maxStores), timing: c.Timing,
		proxies: c.Proxies, observer: c.Observer, probeLog: quota.NewLimiter(probeLines), shared: c.Shared,
		noticed: make(chan *time.Time, 1), reloads: make(chan struct{}, 1),
	}
	if c.Shared != nil {
		m.grace = c.Shared.Grace
	}
	m.timing.complete()
	if m.open == nil {
		m.open = openPool
	}
	if m.now == nil {
		m.now = time.Now
	}
	if m.supervisor == nil {
		m.supervisor = func(string, string) string { return "" }
	}
	if m.keysChanged == nil {
		m.keysChanged = func() {}
	}
	m.log = cmp.Or(m.log, slog.New(slog.DiscardHandler))
	m.life, m.stop = context.WithCancel(context.Background())
	if m.shared == nil {
		m.leading = m.life
	} else {
		m.instance = make([]byte, instanceLength)
		_, _ = rand.Read(m.instance) // rand.Read never returns an error
	}
	m.view.Store(&map[string]*entry{})
	return m
}

// openPool is the default of Config.Open.
func openPool(c hsmclient.Config) (Pool, error) {
	cluster, err := hsmclient.New(c)
	if err != nil {
		return nil, err // a nil *Cluster would be a Pool that is not nil
	}
	return cluster, nil
}

// Start loads all records and resumes unfinished work. It continues attempts to connect, restores the connections of
// connected stores in the background and completes disconnects. It must be called once, before operations are served.
func (m *Manager) Start(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	records, _, err := m.intactStores(ctx)
	if err != nil {
		return fmt.Errorf("reading the custom key stores: %w", err)
	}
	m.starting = true
	defer func() { m.starting = false }()
	if m.shared != nil {
		m.work.Go(m.follow)
		for _, r := range records {
			m.reconcile(r)
		}
		return nil
	}
	return m.resume(ctx, records, m.now()) // CreateKey calls of an earlier process have ended
}

// resume does the work that only one process may do. It abandons the keys that were requested before a time and that no KMS key uses.
func (m *Manager) resume(ctx context.Context, records []*Record, before time.Time) error {
	if err := m.store.Change(ctx, nil, func(tx Tx) error { return tx.AbandonAll(before) }); err != nil {
		if m.shared != nil {
			return fmt.Errorf("abandoning backing keys that no KMS key uses: %w", err)
		}
		m.log.Error("abandoning backing keys that no KMS key uses failed; the next start repeats it", "error", err) // the disk may be full
	}
	for _, r := range records {
		m.reconcile(r)
		if r.State == connection.Failed || r.State == connection.Disconnected {
			m.detach(ctx, r) // in case an earlier attempt to remove them failed
		}
	}
	return nil
}

// Abort closes all connections, so that calls no longer wait for HSMs. Unlike Close, it is safe while calls are in progress.
func (m *Manager) Abort() { m.stop() }

// Close closes all connections and waits for their goroutines. Records do not change.
func (m *Manager) Close() {
	m.stop()
	m.work.Wait()
}

func (m *Manager) entry(storeID string) *entry { return (*m.view.Load())[storeID] }

// attempts limits how often a change is tried while other nodes change the same record.
const attempts = 6

// change runs fn in a transaction with the event, which is nil for background work. It then starts or stops the
// connection to match the record that fn returns. A nil record means that nothing changed. fn may run more than once.
func (m *Manager) change(ctx context.Context, event *audit.Event, fn func(Tx) (*Record, error)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var after *Record
	err := event.Retry(attempts, fault.ErrConflict, func() error {
		return m.store.Change(ctx, event, func(tx Tx) (err error) {
			after, err = fn(tx)
			return err
		})
	})
	if err == nil && after != nil {
		m.reconcile(after)
	}
	return err
}

// reconcile starts or stops the store's connection to match the record. m.mu must be held.
func (m *Manager) reconcile(r *Record) {
	old := m.entry(r.ID)
	next := &entry{record: r, usable: connection.Next(r.State, connection.Use).Verdict == connection.Accept}
	if old != nil {
		next.link, next.proxy, next.tornDown, next.lead, next.limit = old.link, old.proxy, old.tornDown, old.lead, old.limit
		if old.record.Attempt != r.Attempt {
			next.endTeardown()
		}
	} else {
		next.limit = quota.NewLimiter(m.rate)
	}
	if next.link != nil && next.link.isOver(r) {
		next.link.cancel()
		next.link = nil
	}
	if r.Proxy != nil {
		m.followProxy(next)
	}
	switch r.State {
	case connection.Connecting, connection.Connected:
		mayLink := r.State == connection.Connected || m.leading != nil
		if r.Proxy == nil && next.link == nil && mayLink {
			next.link = m.startLink(r)
		}
		next.endTeardown()
	case connection.Disconnecting:
		m.tearDown(next)
	default:
		next.endTeardown()
		if next.link != nil {
			next.link.cancel()
			next.link = nil
		}
	}
	if r.State == connection.Gone {
		next = nil
	}
	m.publish(r.ID, next)
}

// tearDown ends the link of a store that is DISCONNECTING.
func (m *Manager) tearDown(e *entry) {
	switch {
	case m.leading != nil && e.lead != m.leading:
		e.endTeardown()
		e.tornDown, e.lead = m.startTeardown(e.record, e.link), m.leading
	case e.tornDown == nil:
		e.tornDown = make(chan struct{})
		if e.link != nil {
			e.link.cancel()
		}
	}
	e.link = nil
}

// endTeardown forgets the teardown. It wakes calls that wait for that of another process.
func (e *entry) endTeardown() {
	if e.tornDown != nil && e.lead == nil {
		close(e.tornDown)
	}
	e.tornDown, e.lead = nil, nil
}

// publish replaces the store's entry in the view. A nil entry removes the store. m.mu must be held.
func (m *Manager) publish(id string, e *entry) {
	view := maps.Clone(*m.view.Load())
	if e == nil {
		delete(view, id)
	} else {
		view[id] = e
	}
	m.view.Store(&view)
}

// advance changes the state of a store after background work. edit may change other fields. If the record has moved to
// another attempt, or the trigger is stale, advance changes nothing and returns false. It retries until the change is
// stored or ctx ends.
func (m *Manager) advance(ctx context.Context, r *Record, t connection.Trigger, edit func(*Record)) (moved bool) {
	backoff := m.timing.backoff()
	for {
		err := m.change(ctx, nil, func(tx Tx) (*Record, error) {
			moved = false
			now, err := current(tx, r)
			if err != nil || now == nil {
				return nil, err
			}
			step := connection.Next(now.State, t)
			if step.Verdict != connection.Accept {
				return nil, nil
			}
			now.State = step.To
			edit(now)
			moved = true
			return now, tx.Update(now)
		})
		if err == nil || errors.Is(err, lease.ErrLost) {
			return moved && err == nil
		}
		m.log.Error("storing the state of a key store failed", r.logAttr(), "error", err)
		if !backoff.Sleep(ctx) {
			return false
		}
	}
}

// current reads the record again. It returns nil if the store was deleted or has moved to another attempt.
func current(tx Tx, r *Record) (*Record, error) {
	now, err := tx.KeyStore(r.Scope, r.ID)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil || now.Attempt != r.Attempt {
		return nil, err
	}
	return now, nil
}

// read returns the record of a store, or CustomKeyStoreNotFoundException.
func (m *Manager) read(ctx context.Context, scope arn.Scope, id string) (*Record, error) {
	r, err := m.store.KeyStore(ctx, scope, id)
	return r, asNotFound(err, id)
}

// asNotFound turns fault.ErrNotFound into CustomKeyStoreNotFoundException.
func asNotFound(err error, id string) error {
	if errors.Is(err, fault.ErrNotFound) {
		return errNotFound
	}
	return err
}
