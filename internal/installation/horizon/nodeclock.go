package horizon

import (
	"context"
	"time"

	"keyward/internal/nodes/lease"
)

// readClocks returns the time that the horizon follows, which on nodes is the database's, and this machine's. The difference is zero unless it
// exceeds MaxDifference.
func (h *Keeper) readClocks(ctx context.Context) (now, local time.Time, difference time.Duration, err error) {
	before := time.Now().UTC()
	if h.data.Node == nil {
		return before, before, 0, nil
	}
	now, err = h.data.Node.Now(ctx)
	local = time.Now().UTC()
	// The process may have been paused during the query.
	if err == nil && (before.Sub(now) > MaxDifference || now.Sub(local) > MaxDifference) {
		difference = local.Sub(now).Round(time.Second)
	}
	return now.UTC(), local, difference, err
}

// WaitFrom returns the start of a waiting period by the installation's clock. It uses the latest of this machine's time, the database's,
// and the time from which the clock has gone back, because a clock that is behind would shorten the period.
func (h *Keeper) WaitFrom(ctx context.Context) (time.Time, error) {
	r, err := h.read(ctx)
	return r.local.Add(h.clock.Offset() + max(-r.difference, r.current.Behind(r.local))), err
}

// CompareClocks decides whether this node is outvoted. If most nodes differ from the database, its clock may be the wrong one, so all
// nodes go on serving. After an error, the last decision stays.
func (h *Keeper) CompareClocks(ctx context.Context) error {
	_, _, difference, err := h.readClocks(ctx)
	if err != nil {
		return err
	}
	differed := h.difference.Swap(int64(difference)) != 0
	if difference == 0 {
		if differed {
			h.log.Info("this node's clock agrees with the database's again")
		}
		h.outvoted.Store(false)
		return h.data.Node.AgreeWithClock(ctx)
	}
	if !differed {
		h.log.Error("this node's clock differs from the database's, so the node destroys nothing: correct the wrong clock", "ahead", difference)
	}
	outvoted, err := h.data.Node.Outvoted(ctx)
	if err == nil && h.outvoted.Swap(outvoted) != outvoted && outvoted {
		h.log.Error("at least half of the nodes have the database's time, so this node is not ready until its clock is corrected")
	}
	return err
}

// Difference returns how far this node's clock was ahead at the last comparison.
func (h *Keeper) Difference() time.Duration { return time.Duration(h.difference.Load()) }

// Outvoted reports the last decision of CompareClocks.
func (h *Keeper) Outvoted() bool { return h.outvoted.Load() }

// Leases returns the leases of this node.
func (h *Keeper) Leases() lease.Store { return leasesOnTime{h.data.Node.Leases(), h} }

// leasesOnTime gives a node no leases while its clock is outvoted.
type leasesOnTime struct {
	lease.Store
	horizon *Keeper
}

// Take implements lease.Store.
func (l leasesOnTime) Take(ctx context.Context, names []string) (map[string]int64, error) {
	if l.horizon.outvoted.Load() {
		return map[string]int64{}, nil
	}
	return l.Store.Take(ctx, names)
}
