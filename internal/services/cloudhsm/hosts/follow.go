package hosts

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/services/cloudhsm"
)

const (
	// refreshInterval is the time between two reads of the machines' beats, and idleRefreshInterval if there are no machines.
	refreshInterval     = 500 * time.Millisecond
	idleRefreshInterval = 5 * time.Second
)

// Follow keeps the Fleet up to date until ctx ends.
func (f *Fleet) Follow(ctx context.Context) {
	failing := false
	for {
		err := f.refresh(ctx)
		if news := err != nil && !failing; news && ctx.Err() == nil {
			f.log.Warn("reading the machines of HSMs failed", "error", err)
		}
		failing = err != nil
		wait := refreshInterval
		if !failing && len(f.view.Load().state.Machines) == 0 {
			wait = idleRefreshInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-f.noticed:
		case <-time.After(wait):
		}
	}
}

// refresh reads the machines.
func (f *Fleet) refresh(ctx context.Context) error {
	f.reading.Lock()
	defer f.reading.Unlock()
	began := time.Now()
	state, err := f.store.State(ctx)
	if err != nil {
		return err
	}
	old := f.view.Load()
	next := old.update(state, began)
	f.view.Store(&next)
	f.addresses.SetClientKeys(state.ClientKeys)
	f.addresses.SetOthers(next.entries())
	delay.Wake(f.seen)
	if !maps.EqualFunc(old.hsms, next.hsms, func(a, b cloudhsm.Health) bool { return !relevant(a, b) }) || !slices.Equal(ids(old), ids(&next)) {
		delay.Wake(f.changed)
	}
	if !maps.Equal(old.faults, next.faults) || !slices.Equal(ids(old), ids(&next)) {
		f.onStatus()
	}
	return nil
}

// ids returns the machines that execute requests.
func ids(v *view) (all []string) {
	for _, m := range v.state.Machines {
		if v.ready(m.ID) {
			all = append(all, m.ID)
		}
	}
	return all
}

// Forget implements follow.Cache.
func (f *Fleet) Forget(kind, ref string) bool {
	if kind != Kind {
		return false
	}
	switch {
	case strings.HasPrefix(ref, ReplyRef):
		f.replies.wake(ref)
	case strings.HasPrefix(ref, RequestRef):
		delay.Wake(f.orders)
	default:
		delay.Wake(f.noticed)
	}
	return true
}

// ForgetAll implements follow.Cache.
func (f *Fleet) ForgetAll() {
	f.replies.wakeAll()
	delay.Wake(f.orders)
	delay.Wake(f.noticed)
}
