// Package lease lets one of many nodes do work that must happen only once.
//
// A node takes a lease for the work in the database, and renews it. When the node dies, another one takes the lease over. The first may
// only have been slow and still work, so the database checks the lease in each transaction of the work: From returns it from the context.
package lease

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"
)

const (
	// Duration is how long a lease lasts unless it is renewed. Work of a dead node stands still for this time.
	Duration = 10 * time.Second
	// renewAfter is the age at which a lease is renewed.
	renewAfter = 3 * time.Second
	// pollInterval is the time between two attempts to take leases. Work that a node gives back stands still for this time.
	pollInterval = time.Second
	// releaseTime limits the return of leases.
	releaseTime = time.Second
)

// ErrLost is returned by transactions of work whose lease another node has.
var ErrLost = errors.New("another node has taken this work over")

// Lease is the right to do some work.
type Lease struct {
	Name string
	// Token increases with each new holder.
	Token int64
}

// Store keeps leases. It knows the node that uses it.
type Store interface {
	// Take takes free leases, renews the node's own, and returns their tokens by name. It leaves out leases of other nodes. The token of
	// a lease that had expired is new.
	Take(ctx context.Context, names []string) (map[string]int64, error)
	// Release gives leases back, so that others can take them at once.
	Release(ctx context.Context, leases []Lease) error
}

type contextKey struct{}

// From returns the lease under which the work of a context is done, if it needs one.
func From(ctx context.Context) (Lease, bool) {
	l, ok := ctx.Value(contextKey{}).(Lease)
	return l, ok
}

// Unfenced hides the lease from work that is correct even if two nodes do it. Its transactions then
// do not lock the lease, so a long one cannot delay the renewal.
func Unfenced(work func(context.Context)) func(context.Context) {
	return func(ctx context.Context) { work(Without(ctx)) }
}

// Without is Unfenced for a single call.
func Without(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, nil) }

// Work is done by one node at a time, until its context ends. The names of leases have one meaning in all versions of the program.
type Work map[string]func(context.Context)

// Run does all work whose leases this node gets, until ctx ends. Then it gives the leases back.
func Run(ctx context.Context, store Store, log *slog.Logger, work Work) {
	RunUnless(ctx, store, log, work, func(string) bool { return false })
}

// RunUnless is Run, but leaves a lease to other nodes while unfit reports true for its name.
func RunUnless(ctx context.Context, store Store, log *slog.Logger, work Work, unfit func(name string) bool) {
	h := holder{store: store, log: log, work: work, held: make(map[string]*held)}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		h.decline(work, unfit)
		h.update(ctx, time.Now())
		select {
		case <-tick.C:
		case <-ctx.Done():
			h.release(slices.Collect(maps.Keys(h.held)))
			return
		}
	}
}

// Do runs f once under a lease, for which it waits. It returns ctx's error if that ends before.
func Do(ctx context.Context, store Store, log *slog.Logger, name string, f func(context.Context) error) error {
	running, end := context.WithCancel(ctx)
	defer end()
	err := errors.New("the work has not begun")
	Run(running, store, log, Work{name: func(ctx context.Context) {
		err = f(ctx)
		end()
	}})
	return errors.Join(ctx.Err(), err)
}

// holder has the leases of this node.
type holder struct {
	store Store
	log   *slog.Logger
	work  Work
	held  map[string]*held
}

// held is a lease whose work runs.
type held struct {
	Lease
	renewed time.Time // when the last successful Take began
	cancel  context.CancelFunc
	ended   chan struct{} // closed when the work has returned
}

// decline limits h.work to the part of all for which this node is fit, and gives the other leases back.
func (h *holder) decline(all Work, unfit func(name string) bool) {
	h.work = maps.Clone(all)
	maps.DeleteFunc(h.work, func(name string, _ func(context.Context)) bool { return unfit(name) })
	var declined []string
	for name := range h.held {
		if h.work[name] == nil {
			h.log.Warn("this node leaves work to others for now", "lease", name)
			declined = append(declined, name)
		}
	}
	h.release(declined)
}

// update takes and renews leases, and starts and stops their work.
func (h *holder) update(ctx context.Context, now time.Time) {
	names := h.due(now)
	if len(names) == 0 {
		return
	}
	tokens, err := h.store.Take(ctx, names)
	if err != nil {
		if ctx.Err() == nil {
			h.log.Warn("renewing leases failed", "leases", names, "error", err)
		}
		h.stopExpired(time.Now())
		return
	}
	var lost []string
	for _, name := range names {
		token, ours := tokens[name]
		old := h.held[name]
		switch {
		case old != nil && ours && token == old.Token:
			old.renewed = now
		case old != nil:
			h.log.Warn("another node had taken work over", "lease", name)
			lost = append(lost, name)
		}
	}
	h.stop(lost)
	for _, name := range names {
		if token, ours := tokens[name]; ours && h.held[name] == nil {
			h.start(ctx, Lease{name, token}, now)
		}
	}
}

// due returns the names of leases to take or renew.
func (h *holder) due(now time.Time) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.work)), func(name string) bool {
		old := h.held[name]
		return old != nil && now.Sub(old.renewed) < renewAfter
	})
}

func (h *holder) start(ctx context.Context, l Lease, now time.Time) {
	ctx, cancel := context.WithCancel(context.WithValue(ctx, contextKey{}, l))
	one := &held{Lease: l, renewed: now, cancel: cancel, ended: make(chan struct{})}
	h.held[l.Name] = one
	work := h.work[l.Name]
	go func() {
		defer close(one.ended)
		work(ctx)
	}()
}

// stop ends the work of some leases and waits for it. It cancels all first, so that none goes on while another one finishes a query.
func (h *holder) stop(names []string) {
	for _, name := range names {
		h.held[name].cancel()
	}
	for _, name := range names {
		<-h.held[name].ended
		delete(h.held, name)
	}
}

// stopExpired ends work whose lease could not be renewed in time.
func (h *holder) stopExpired(now time.Time) {
	var expired []string
	for name, one := range h.held {
		if now.Sub(one.renewed) >= Duration {
			expired = append(expired, name)
		}
	}
	h.stop(expired)
}

// release ends the work of some leases and gives them back.
func (h *holder) release(names []string) {
	var leases []Lease
	for _, name := range names {
		leases = append(leases, h.held[name].Lease)
	}
	h.stop(names)
	if len(leases) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseTime)
	defer cancel()
	if err := h.store.Release(ctx, leases); err != nil {
		h.log.Warn("giving leases back failed: other nodes take them when they end", "error", err)
	}
}
