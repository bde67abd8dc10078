package keystore

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
)

// kmsuser is the crypto user of key stores. While a store is connected, it is the only client logged in as kmsuser.
const kmsuser = "kmsuser"

// link is a store's connection to its cluster. It begins with CONNECTING, or when a CONNECTED store is loaded at
// startup, and ends with the disconnect. Its life cycle runs in one goroutine.
type link struct {
	m      *Manager
	record *Record         // when the link started
	lead   context.Context // of an attempt to connect; nil if another process made it
	began  time.Time
	early  bool // the link started together with the process, and perhaps with the HSMs
	cancel context.CancelFunc
	ended  chan struct{} // closed when the pool is closed and all work has ended

	settled chan struct{} // closed once pool or refusal is set
	pool    Pool
	refusal error // error for operations if there will be no pool
	// setback is the error of the last attempt to restore the connections, if no HSM answered or the HSMs refused the login.
	setback atomic.Pointer[error]

	capability atomic.Int32 // last logged capability

	inventoryMu sync.Mutex                // held by takeInventory
	inventory   atomic.Pointer[inventory] // nil until the first inventory
	newKeys     sync.Map                  // backing key IDs created after the latest inventory
	recount     chan struct{}             // capacity 1; the next inventory is due

	turn atomic.Pointer[chan struct{}] // set while the cluster's HSMs are read again after a change; closed afterwards
}

// startLink connects the store if it is CONNECTING, and otherwise restores its connection.
func (m *Manager) startLink(r *Record) *link {
	ctx, cancel := context.WithCancel(m.life)
	l := &link{m: m, record: r, began: time.Now(), early: m.starting, cancel: cancel, ended: make(chan struct{}), settled: make(chan struct{})}
	l.recount = make(chan struct{}, 1)
	if r.State == connection.Connecting {
		l.lead = m.leading
	}
	m.work.Go(func() {
		defer m.Notice() // the store may need a new link; see isOver
		defer close(l.ended)
		defer cancel()
		if l.lead == nil {
			l.restore(ctx)
			return
		}
		lead, end := context.WithCancel(l.lead)
		defer end()
		defer context.AfterFunc(ctx, end)()
		if l.connect(lead) {
			l.keep(ctx)
			l.close(l.pool)
		}
	})
	return l
}

// isOver reports whether the link cannot serve a record: it belongs to an earlier attempt, or it ended because this process lost the lease.
// An attempt is repeated only under a new lease, because it may cost a failed login. m.mu must be held.
func (l *link) isOver(r *Record) bool {
	if r.State == connection.Disconnecting {
		return false // the teardown waits for the link
	}
	select {
	case <-l.ended:
		return l.record.Attempt != r.Attempt || r.State != connection.Connecting || l.lead != l.m.leading
	default:
		return l.record.Attempt != r.Attempt
	}
}

// settle sets the result and wakes waiting operations.
func (l *link) settle(pool Pool, refusal error) {
	l.pool, l.refusal = pool, refusal
	close(l.settled)
}

// connect runs an attempt and stores its result. It returns false if the store did not become CONNECTED.
func (l *link) connect(ctx context.Context) bool {
	a := &attempt{m: l.m, record: l.record}
	err := l.try(ctx, a)
	if ctx.Err() != nil { // the canceller changed the record, or the next start resumes
		l.close(a.pool)
		return false
	}
	if err != nil {
		l.close(a.pool)
		l.fail(ctx, a, err)
		return false
	}
	l.settle(a.pool, nil)
	l.takeFirstInventory(ctx)
	if l.m.advance(ctx, l.record, connection.AttemptSucceeded, func(r *Record) {
		r.Password, r.PasswordVersion, r.Candidate, r.LastErrorCode = r.Candidate, a.version, nil, ""
	}) {
		l.m.log.Info("key store connected", l.record.logAttr(), "cluster", l.record.ClusterID)
		return true
	}
	l.close(a.pool)
	return false
}

func (l *link) try(ctx context.Context, a *attempt) (err error) {
	ctx, cancel := context.WithTimeout(ctx, l.m.timing.Attempt)
	defer cancel()
	if l.early {
		l.m.clusters.AwaitStart(ctx, l.record.Scope, l.record.ClusterID)
	}
	if a.pool, err = l.open(); err != nil {
		return err
	}
	return a.run(ctx)
}

func (l *link) fail(ctx context.Context, a *attempt, err error) {
	code := connection.ErrorCode(err)
	l.m.log.Warn("connecting a key store failed", l.record.logAttr(), "code", code, "error", err)
	l.settle(nil, err)
	// Release the addresses of a failed connection while it waits for an operator.
	l.m.detach(ctx, l.record)
	l.m.advance(ctx, l.record, connection.AttemptFailed, func(r *Record) {
		r.ErrorCode, r.LastErrorCode = code, code
		if a.dropCandidate {
			r.Candidate = nil
		}
	})
}

// restore reconnects a store that was CONNECTED when the process ended. It uses the stored password, does not rotate
// it, and retries without limit. It stops only if the password is rejected, because HSMs lock a user after several
// failed logins.
func (l *link) restore(ctx context.Context) {
	pool, err := l.open()
	if err == nil {
		err = l.resume(ctx, pool)
	}
	if ctx.Err() != nil {
		l.close(pool)
		return
	}
	if err != nil {
		l.close(pool)
		advice := "a connected key store cannot log in to its cluster: disconnect it, set the kmsuser password, connect it"
		if pool == nil {
			advice = "the record of a connected key store is damaged: keep the store and its cluster, which have all keys; " +
				"a backup of the installation lacks newer keys, so restore it only beside this installation, never in its place"
		}
		l.m.log.Error(advice, l.record.logAttr(), "error", err)
		l.settle(nil, err)
		<-ctx.Done()
		return
	}
	l.settle(pool, nil)
	l.keep(ctx)
	l.close(pool)
}

func (l *link) resume(ctx context.Context, pool Pool) error {
	password, err := openPassword(l.m.sealer, l.record.ID, l.record.Password)
	if err != nil {
		return err
	}
	defer password.Wipe()
	l.m.clusters.AwaitStart(ctx, l.record.Scope, l.record.ClusterID)
	backoff := l.m.timing.backoff()
	for told := false; ; {
		if err = l.mayLogIn(ctx); err == nil {
			err = l.logIn(ctx, pool, password)
		}
		if err == nil || refusedPassword(err) {
			return err
		}
		if !told {
			told = true
			l.m.log.Warn("a connected key store cannot reach its cluster yet, retrying", l.record.logAttr(), "error", err)
		}
		if !backoff.Sleep(ctx) {
			return err
		}
	}
}

// logIn connects the pool and logs in with the stored password. It sets l.setback.
func (l *link) logIn(ctx context.Context, pool Pool, password secret.Bytes) error {
	err := pool.Connect(ctx)
	if err == nil {
		_, err = pool.Login(ctx, hsmclient.Credentials{
			User: kmsuser, Role: hsmproto.RoleCryptoUser, Password: password, Exclusive: true, PasswordVersion: l.record.PasswordVersion,
		})
	}
	if errors.Is(err, context.DeadlineExceeded) || !fault.Is(clientError(err, nil), "KMSInvalidStateException") {
		l.setback.Store(nil) // the database is slow, or the HSMs have no leader
	} else {
		l.setback.Store(&err)
	}
	return err
}

// takeFirstInventory takes an inventory before the store becomes CONNECTED, so that keys without material are never
// shown as Enabled. If there are too many keys for that, the first inventory is taken in the background.
func (l *link) takeFirstInventory(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstInventoryTimeout)
	defer cancel()
	if err := l.takeInventory(ctx); err != nil {
		l.m.log.Debug("the first inventory of a key store takes place after it is connected", l.record.logAttr(), "error", err)
	}
}

// keep takes inventories periodically until ctx ends. It starts immediately unless one was taken while connecting.
func (l *link) keep(ctx context.Context) {
	counted := l.inventory.Load() != nil || l.tryInventory(ctx)
	for {
		next := l.m.timing.Inventory
		if !counted {
			next = min(next, inventoryRetry)
		}
		select {
		case <-time.After(next):
		case <-l.recount:
		case <-ctx.Done():
			return
		}
		counted = l.tryInventory(ctx)
	}
}

// tryInventory takes an inventory and logs an error.
func (l *link) tryInventory(ctx context.Context) bool {
	err := l.takeInventory(ctx)
	if err != nil && ctx.Err() == nil {
		l.m.log.Warn("taking the inventory of a key store's cluster failed", l.record.logAttr(), "error", err)
	}
	return err == nil
}

// closeTime limits the duration of a logout. Closing the connections also ends the login.
const closeTime = 3 * time.Second

func (l *link) close(pool Pool) {
	if pool == nil {
		return
	}
	if l.m.life.Err() == nil { // on shutdown the login is left to the next start
		l.logOut(pool)
	}
	if err := pool.Close(); err != nil {
		l.m.log.Warn("closing a key store's connections to its cluster failed", l.record.logAttr(), "error", err)
	}
}

func (l *link) logOut(pool Pool) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTime)
	defer cancel()
	if err := pool.Logout(ctx); err != nil && !errors.Is(err, hsmclient.ErrNotLoggedIn) {
		l.m.log.Warn("logging out kmsuser failed, closing its connections instead", l.record.logAttr(), "error", err)
	}
}

// open creates the pool without connecting it.
func (l *link) open() (Pool, error) { return l.openAs(l.m.instance, l.dialler()) }

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func (l *link) openAs(instance []byte, dial dialFunc) (Pool, error) {
	client, err := l.m.sealer.Open(purposeClient(l.record.ID), l.record.Client)
	if err != nil {
		return nil, damaged(l.record, fmt.Errorf("opening its client identity: %w", err))
	}
	pool, err := l.m.open(hsmclient.Config{
		Addresses:          l.addresses,
		Dial:               dial,
		TrustAnchor:        l.record.anchors(),
		ClusterCertificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: l.record.ClusterCertificate}),
		Supervisor:         func(address string) string { return l.m.supervisor(l.record.ClusterID, address) },
		ClientCertificate:  l.m.identity,
		Client:             client,
		Instance:           instance,
		MayLogIn:           l.mayLogIn,
		Now:                l.m.now,
		Refused:            l.m.refused,
		Log:                l.m.log.With(l.record.logAttr()),
	})
	if err != nil {
		return nil, damaged(l.record, err)
	}
	return pool, nil
}

// dialler returns a function that connects through the cluster's VPC, or nil for the default dialler if stores have no
// network interfaces.
func (l *link) dialler() dialFunc {
	if l.m.network == nil {
		return nil
	}
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		return l.m.network.Dial(ctx, l.record.Scope, l.record.ID, address)
	}
}

// addresses returns the addresses of the cluster's active HSMs. The pool calls it again to follow changes of the
// cluster. A deleted cluster has no HSMs.
func (l *link) addresses(ctx context.Context) ([]string, error) {
	c, err := l.m.clusters.Cluster(ctx, l.record.Scope, l.record.ClusterID)
	if errors.Is(err, fault.ErrNotFound) {
		c, err = new(Cluster), nil
	}
	if err != nil {
		return nil, err
	}
	l.report(c)
	all := make([]string, len(c.Hsms))
	for i, h := range c.Hsms {
		all[i] = h.Address
	}
	return all, nil
}

// errRestoring is returned for operations while the store's connections are being restored, unless there was a setback.
var errRestoring = errors.New("the connections to the HSMs are being restored")

// ready returns the pool. While it is being restored, ready waits until Timing.Restore has passed since the link
// started.
func (l *link) ready(ctx context.Context) (Pool, error) {
	select {
	case <-l.settled:
		return l.pool, l.awaitTurn(ctx, l.refusal)
	default:
	}
	select {
	case <-l.settled:
		return l.pool, l.awaitTurn(ctx, l.refusal)
	case <-time.After(l.m.timing.Restore - time.Since(l.began)):
	case <-l.ended:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := l.setback.Load(); err != nil {
		return nil, *err
	}
	return nil, errRestoring
}

// startTeardown ends a link, removes its network interfaces and makes the store DISCONNECTED. It closes the channel
// afterwards, or when the Manager is closed. In that case the next start completes the teardown.
func (m *Manager) startTeardown(r *Record, l *link) chan struct{} {
	done, lead := make(chan struct{}), m.leading
	m.work.Go(func() {
		defer close(done)
		if l != nil {
			l.cancel()
			<-l.ended
		}
		if m.shared != nil {
			m.endOthers(lead, r)
		}
		m.detach(lead, r)
		m.advance(lead, r, connection.TornDown, func(*Record) {})
	})
	return done
}

// detach removes the store's network interfaces. If it fails, the next disconnect or start tries again.
func (m *Manager) detach(ctx context.Context, r *Record) {
	if m.network == nil || r.Proxy != nil {
		return
	}
	if err := m.network.Detach(ctx, r.Scope, r.ID); err != nil {
		m.log.Error("removing a key store's network interfaces failed", r.logAttr(), "error", err)
	}
}
