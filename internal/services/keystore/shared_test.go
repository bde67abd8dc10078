package keystore_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
)

// nodes are three Managers with one database. The world's operations go to the first, which never has the lease.
type nodes struct {
	*world
	keystore.Store
	all     []*keystore.Manager
	holder  atomic.Pointer[term]
	inGrace atomic.Bool
}

func (n *nodes) InGrace() bool            { return n.inGrace.Load() }
func (n *nodes) GraceLeft() time.Duration { return time.Hour }

// term is the time in which one Manager has the lease. Its work pauses at one point: before or after a transaction or a request to the HSMs.
type term struct {
	points               atomic.Int32 // until the pause
	paused, resume, lost chan struct{}
	lose                 func() // closes lost, after a transaction was refused
	end                  func() // lets the Manager notice that the term is over
}

type termKey struct{}

func newNodes(t *testing.T) *nodes {
	w := newWorld(t)
	w.m.Close()
	w.timing.Notice, w.timing.Teardown, w.timing.Restore = time.Millisecond, time.Millisecond, patience
	n := &nodes{world: w, Store: w.gate}
	for range 3 {
		m := keystore.New(keystore.Config{
			Store: n, Clusters: w.plane, Sealer: w.seal, Open: w.hsms, Now: w.now, Timing: w.timing, Log: slog.New(slog.NewTextHandler(w, nil)),
			Shared: &keystore.Shared{Fresh: func(context.Context) error { return nil }, Grace: n},
		})
		w.must(m.Start(t.Context()))
		t.Cleanup(m.Close)
		n.all = append(n.all, m)
	}
	w.m = n.all[0]
	w.plane.hsms(clusterA).set(func(h *hsms) {
		h.hook = func(ctx context.Context, _ string, _ bool) error { pass(ctx); return nil }
	})
	return n
}

// pass counts a point of the work of a term, and pauses there if it is the chosen one.
func pass(ctx context.Context) {
	if t, leased := ctx.Value(termKey{}).(*term); leased && t.points.Add(-1) == 0 {
		close(t.paused)
		<-t.resume
	}
}

// Change refuses the work of earlier terms and announces changes, as the database of nodes does.
func (n *nodes) Change(ctx context.Context, e *audit.Event, fn func(keystore.Tx) error) error {
	pass(ctx)
	if t, leased := ctx.Value(termKey{}).(*term); leased && t != n.holder.Load() {
		t.lose()
		return lease.ErrLost
	}
	err := n.Store.Change(ctx, e, fn)
	for _, m := range n.all {
		m.Notice()
	}
	pass(ctx)
	return err
}

// lead begins a term of a Manager, which pauses at a point. The first point is 1.
func (n *nodes) lead(manager, point int) *term {
	t := &term{paused: make(chan struct{}), resume: make(chan struct{}), lost: make(chan struct{})}
	t.points.Store(int32(point))
	t.lose = sync.OnceFunc(func() { close(t.lost) })
	ctx, cancel := context.WithCancel(context.WithValue(n.t.Context(), termKey{}, t))
	n.holder.Store(t)
	var leading sync.WaitGroup
	leading.Go(func() { n.all[manager].Lead(ctx) })
	t.end = func() { cancel(); leading.Wait() }
	return t
}

// usable waits until all Managers use the store.
func (n *nodes) usable(id string) {
	n.t.Helper()
	for _, m := range n.all {
		n.eventually(func() bool {
			_, err := m.RandomOf(n.t.Context(), scope, id, 1)
			return err == nil
		})
	}
}

// A process loses its lease in an outage of the database, and gets the next one. It must finish the interrupted work.
func TestLeaseReturnsToItsHolder(t *testing.T) {
	n := newNodes(t)
	id := n.made()
	for _, work := range []struct {
		begin func(string) error
		until connection.State
	}{{n.connect, connection.Connected}, {n.disconnect, connection.Disconnected}} {
		n.must(work.begin(id))
		old := n.lead(1, 3) // the first request to the HSMs
		<-old.paused
		old.end()
		n.holder.Store(nil)
		next := n.lead(1, 2) // after it has read the records
		<-next.paused
		close(next.resume)
		close(old.resume)
		n.await(id, work.until)
		next.end()
	}
}

// Operations wait for the HSMs' addresses after a change of the cluster, but not in grace, and not after a reconnection to the database.
func TestOnlyChangesDelayOperations(t *testing.T) {
	n := newNodes(t)
	defer n.lead(1, 0).end()
	id := n.connected()
	n.usable(id)
	random := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		_, err := n.m.RandomOf(ctx, scope, id, 1)
		return err
	}
	reading, release := n.plane.hsms(clusterA).hold("Refresh")
	n.m.Reload()
	<-reading
	n.must(random(patience))
	n.m.CheckClusters()
	if err := random(50 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("after a change of the cluster: %v", err)
	}
	n.inGrace.Store(true)
	n.must(random(patience))
	n.inGrace.Store(false)
	release()
	n.must(random(patience))
}
