package keystore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/services/keystore/connection"
)

// Several processes can manage the stores of one database. One of them connects and disconnects stores (Lead). All log in to the clusters of
// stores that are CONNECTED. Their logins have the same client but different instances, so that they do not exclude each other.

// Shared is what a Manager needs if others manage the same stores.
type Shared struct {
	// Fresh returns nil if this process has seen all changes that were completed before the call.
	Fresh func(context.Context) error
	// Grace is nil if the process serves no calls without the database.
	Grace Grace
}

const (
	instanceLength = 16
	// unclaimedTime is how long CreateKey may need to claim a backing key, with all retries.
	unclaimedTime = 10 * time.Minute
	// endTime limits the end of other processes' sessions. That needs all HSMs, so the HSMs of a dead machine must be excluded first, perhaps by
	// a node that has to wait for the lease.
	endTime = 30 * time.Second
)

// Notice is called after other processes have changed the records of key stores.
func (m *Manager) Notice() {
	select {
	case m.noticed <- m.graceEnd():
	default:
	}
}

// Reload reads the records of key stores and the addresses of their HSMs again. Operations go on meanwhile, so call it only if all changes
// were reported to Notice and CheckClusters.
func (m *Manager) Reload() {
	delay.Wake(m.reloads)
	for _, e := range *m.view.Load() {
		if e.link != nil {
			m.work.Go(e.link.refresh)
		}
	}
}

// follow reads the records again after each Notice and Reload.
func (m *Manager) follow() {
	backoff := m.timing.backoff()
	var retry <-chan time.Time
	for {
		select {
		case due := <-m.noticed:
			m.readDue.CompareAndSwap(nil, due)
		case <-m.reloads:
		case <-retry:
		case <-m.life.Done():
			return
		}
		err := m.ReadRecords(m.life)
		if err == nil {
			m.readDue.Store(nil)
			err = m.keepTestCiphertexts(m.life)
		}
		if err == nil {
			retry = nil
			backoff.Reset()
			continue
		}
		m.log.Warn("reading the custom key stores again failed", "error", err)
		retry = time.After(backoff.Next())
	}
}

// ReadRecords reads the records of key stores again, and starts or stops connections to match them.
func (m *Manager) ReadRecords(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	records, complete, err := m.intactStores(ctx)
	if err != nil {
		return err
	}
	there := make(map[string]bool)
	for _, r := range records {
		there[r.ID] = true
		e := m.entry(r.ID)
		same := e != nil && e.record.Version == r.Version
		linkOver := same && e.link != nil && e.link.isOver(r)
		if !same || linkOver {
			m.reconcile(r)
		}
	}
	for id, e := range *m.view.Load() {
		if complete && !there[id] { // a corrupted store keeps its last verified state
			gone := *e.record
			gone.State = connection.Gone
			m.reconcile(&gone)
		}
	}
	return nil
}

// Lead connects and disconnects stores until ctx ends. Only one process may do that.
func (m *Manager) Lead(ctx context.Context) {
	backoff := m.timing.backoff()
	for err := m.takeOver(ctx); err != nil; err = m.takeOver(ctx) {
		if !backoff.Sleep(ctx) {
			break
		}
		m.log.Warn("resuming the work on custom key stores failed and will be retried", "error", err)
	}
	<-ctx.Done()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leading = nil
}

func (m *Manager) takeOver(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	records, _, err := m.intactStores(ctx)
	if err != nil {
		return fmt.Errorf("reading the custom key stores: %w", err)
	}
	m.leading = ctx
	return m.resume(ctx, records, m.now().Add(-unclaimedTime))
}

// endOthers ends the sessions of all processes in the cluster of a store that is DISCONNECTING. One of them may be dead or paused.
func (m *Manager) endOthers(ctx context.Context, r *Record) {
	if !delay.Sleep(ctx, m.timing.Notice) || r.Proxy != nil { // until then, others may log in or call the proxy
		return
	}
	ctx, cancel := context.WithTimeout(ctx, endTime)
	defer cancel()
	pool, err := (&link{m: m, record: r}).open()
	if err == nil {
		if err = pool.Connect(ctx); err == nil {
			err = m.retry(ctx, pool.EndSessions)
		}
		err = errors.Join(err, pool.Close())
	}
	if err != nil {
		m.log.Warn("ending the sessions of a key store failed: they end with their connections", r.logAttr(), "error", err)
	}
}

// mayLogIn returns an error if the store was disconnected meanwhile. This process may have been paused, or cut off from the database.
func (l *link) mayLogIn(ctx context.Context) error {
	if l.m.shared == nil {
		return nil
	}
	if err := l.m.shared.Fresh(ctx); err != nil {
		return err
	}
	now, err := l.m.store.KeyStore(ctx, l.record.Scope, l.record.ID)
	if err == nil && now.Attempt != l.record.Attempt {
		err = errSuperseded
	}
	return err
}

// CheckClusters is called after other processes have changed the records of clusters. Operations then wait until the HSMs that are no longer
// ACTIVE are not used.
func (m *Manager) CheckClusters() {
	for _, e := range *m.view.Load() {
		if e.link != nil {
			e.link.lookAgain()
		}
	}
}

// lookAgain makes operations wait until the pool has read the addresses again.
func (l *link) lookAgain() {
	done := make(chan struct{})
	l.turn.Store(&done)
	l.m.work.Go(func() {
		defer close(done)
		defer l.turn.CompareAndSwap(&done, nil)
		l.refresh()
	})
}

// refresh returns when the pool has read the addresses again, or the link has ended. A link that is still connecting may have read them already.
func (l *link) refresh() {
	select {
	case <-l.settled:
	case <-l.ended:
		return
	}
	backoff := l.m.timing.backoff()
	// The members of a corrupted cluster do not change, so the known addresses remain valid.
	for l.pool != nil && fault.UnlessNoProof(l.pool.Refresh(l.m.life)) != nil {
		select {
		case <-l.ended:
			return
		default:
		}
		if !backoff.Sleep(l.m.life) {
			return
		}
	}
}

// awaitTurn waits until the HSMs are known after a change of the cluster, or the grace begins. It returns refusal, or the error of ctx.
func (l *link) awaitTurn(ctx context.Context, refusal error) error {
	for turn := l.turn.Load(); turn != nil && !l.m.inGrace(); turn = l.turn.Load() {
		select {
		case <-*turn:
		case <-time.After(graceInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return refusal
}
