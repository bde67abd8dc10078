package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// Time before a failed step is retried. It doubles from firstRetryDelay to maxRetryDelay.
const (
	firstRetryDelay = 500 * time.Millisecond
	maxRetryDelay   = 15 * time.Second
)

// Time limits of steps.
const (
	makeTime = time.Minute      // creating an HSM or a backup
	stepTime = 15 * time.Second // everything else
)

// idleTick is the time between two looks at a cluster that cannot change by itself.
const idleTick = 5 * time.Second

// Run continues the work on all clusters until ctx ends, then waits for steps in progress. Only one process of an installation may run it
// at a time. After it has returned, it may be called again.
func (s *Service) Run(ctx context.Context) {
	s.mu.Lock()
	s.run = ctx // before the clusters are listed, so that a new cluster starts its keeper itself
	s.mu.Unlock()
	s.group.Go(func() { s.archivist.run(ctx, s.wake) }) // it starts the keepers of all clusters
	s.group.Go(func() { s.curate(ctx) })
	s.relay(ctx)
	// After this, wake starts no more keepers, so the group only shrinks.
	s.mu.Lock()
	s.run = nil
	s.mu.Unlock()
	s.group.Wait()
	s.mu.Lock()
	clear(s.keepers)
	s.mu.Unlock()
}

// Wake starts all background work that is due. Call it after the clock was moved, or another process has changed a cluster.
func (s *Service) Wake() {
	s.archivist.wake()
	s.wakeKeepers()
}

func (s *Service) wakeKeepers() {
	s.wakeCurator()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.keepers {
		k.notify()
	}
}

// relay wakes the keepers when an HSM's health changes.
func (s *Service) relay(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.fleet.Changed():
			s.wakeKeepers()
		}
	}
}

// wake notifies the cluster's keeper and starts it if necessary.
func (s *Service) wake(scope arn.Scope, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil || s.run.Err() != nil {
		return // Run starts with all clusters
	}
	k := s.keepers[id]
	if k == nil {
		k = &keeper{
			Service: s, scope: scope, id: id, log: s.log.With("cluster", id, scope.LogAttr()),
			signal: make(chan struct{}, 1), busy: make(map[string]*attempt),
		}
		s.keepers[id] = k
		ctx := s.run
		s.group.Go(func() { k.loop(ctx) })
	}
	k.notify()
}

// keeper brings one cluster into its recorded state. Steps on different HSMs run concurrently; steps on one HSM run one
// after the other.
type keeper struct {
	*Service
	scope  arn.Scope
	id     string
	log    *slog.Logger
	signal chan struct{} // capacity 1; wakes loop

	rebuildChecked bool           // rebuildIfPending has succeeded
	lags           map[string]lag // at the last look

	stepMu sync.Mutex // guards busy
	busy   map[string]*attempt
	steps  sync.WaitGroup
}

// attempt is a step that is running, or that failed and waits for its retry.
type attempt struct {
	running bool
	backoff delay.Backoff
	next    time.Time // earliest retry
}

func (k *keeper) notify() { delay.Wake(k.signal) }

func (k *keeper) loop(ctx context.Context) {
	defer k.steps.Wait()
	for {
		tick, err := k.runPlan(ctx)
		switch {
		case errors.Is(err, fault.ErrNotFound):
			k.retire()
			return
		case errors.Is(err, fault.ErrNoProof): // already reported; the HSMs stay as they are
		case err != nil && ctx.Err() == nil:
			k.log.Error("updating the cluster failed", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-k.signal:
		case <-time.After(tick):
		}
	}
}

// retire removes the keeper after the cluster's record is gone.
func (k *keeper) retire() {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.keepers, k.id)
}

// runPlan plans and starts steps. After recording a decision, it plans again.
func (k *keeper) runPlan(ctx context.Context) (tick time.Duration, err error) {
	for {
		busy := k.busyLanes() // before the record is read, so that a finished step's record is not missed
		c, err := k.store.Cluster(ctx, k.scope, k.id)
		if err != nil {
			return k.timing.Tick, err
		}
		if !k.rebuildChecked {
			if err := k.rebuildIfPending(ctx, c); err != nil {
				return k.timing.Tick, err
			}
			k.rebuildChecked = true
			continue
		}
		seen := k.observe(c, busy)
		k.lags = seen.findLags(k.lags)
		seen.lags = k.lags
		decided := false
		for _, step := range plan(seen) {
			if making := step.action == actMake || step.action == actRestore; making && k.fleet.Admit(c.hsm(step.hsm).Zone) != nil {
				continue // the machine that it needs will wake this keeper
			}
			if step.action != actRecord {
				k.start(ctx, c, step)
				continue
			}
			if err := k.record(ctx, step); err != nil {
				return k.timing.Tick, err
			}
			decided = true
		}
		if !decided {
			return k.interval(c), nil
		}
	}
}

func (k *keeper) interval(c *Cluster) time.Duration {
	if len(c.Hsms) == 0 && c.State != types.ClusterStateCreateInProgress && c.State != types.ClusterStateDeleteInProgress {
		return idleTick
	}
	return k.timing.Tick
}

// busyLanes returns the lanes in which a step is running or waits for its retry.
func (k *keeper) busyLanes() map[string]bool {
	k.stepMu.Lock()
	defer k.stepMu.Unlock()
	busy := make(map[string]bool)
	for id, a := range k.busy {
		busy[id] = a.running || time.Now().Before(a.next)
	}
	return busy
}

func (s *Service) observe(c *Cluster, busy map[string]bool) situation {
	seen := situation{
		cluster: c, now: time.Now(), watching: s.fleet.Watching(), clock: s.now(), timing: s.timing,
		health: make(map[string]Health), folder: make(map[string]bool), unplaced: make(map[string]bool), busy: busy,
	}
	for _, h := range c.Hsms {
		seen.health[h.ID] = s.fleet.Health(h.ID)
		seen.folder[h.ID] = s.fleet.HasFolder(h.ID)
		seen.unplaced[h.ID] = !c.hasMember() && s.fleet.Admit(h.Zone) != nil
	}
	return seen
}

// record stores a decision. If the cluster has changed since the decision was made, it does nothing; the next plan
// decides again.
func (k *keeper) record(ctx context.Context, st step) error {
	err := k.store.Change(ctx, nil, func(tx Tx) error {
		next := *st.cluster // Update increments its version
		return tx.Update(&next)
	})
	if errors.Is(err, fault.ErrConflict) || errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err == nil {
		k.log.Info(st.why, "state", st.cluster.State, "epoch", st.cluster.Epoch)
	}
	return err
}

// updateRecord applies fn to the current record of the cluster.
func (k *keeper) updateRecord(ctx context.Context, fn func(Tx, *Cluster) error) error {
	return k.store.Change(ctx, nil, func(tx Tx) error {
		c, err := tx.Cluster(k.scope, k.id)
		if err != nil {
			return err
		}
		if err := fn(tx, c); err != nil {
			return err
		}
		if err := c.settleState(); err != nil {
			return err
		}
		return tx.Update(c)
	})
}

// start executes a step in the background. When it ends, the keeper plans again. A failed step is retried later.
func (k *keeper) start(ctx context.Context, c *Cluster, st step) {
	k.stepMu.Lock()
	defer k.stepMu.Unlock()
	lane := cmp.Or(st.lane, st.hsm)
	a := k.busy[lane]
	if a == nil {
		a = &attempt{backoff: delay.Backoff{First: firstRetryDelay, Max: maxRetryDelay}}
		k.busy[lane] = a
	}
	a.running = true
	k.steps.Go(func() {
		limit := stepTime
		switch st.action {
		case actMake, actRestore, actBackup:
			limit = makeTime
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err := k.execute(limited, c, st)
		if err != nil && ctx.Err() == nil {
			k.log.Warn("a step failed and will be retried", "hsm", st.hsm, "error", err)
		}
		k.finish(lane, a, err)
		if st.action != actRun {
			k.notify()
		}
	})
}

func (k *keeper) finish(lane string, a *attempt, err error) {
	k.stepMu.Lock()
	defer k.stepMu.Unlock()
	a.running = false
	if err == nil {
		delete(k.busy, lane)
		return
	}
	a.next = time.Now().Add(a.backoff.Next())
}
