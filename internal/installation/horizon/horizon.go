// Package horizon decides how far an installation trusts its clock, so that a wrong date destroys nothing.
package horizon

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/clock"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

const (
	// Interval is the time between two checks of the clock.
	Interval         = 5 * time.Second
	horizonInterval  = 10 * time.Minute // between two writes of the horizon
	lastStoreTimeout = 2 * time.Second  // for the write when the installation stops
	// MaxDifference is how far the clock of a node may be from that of the database.
	MaxDifference = time.Minute
)

// Keeper keeps the installation's clock.Horizon in the database. Each process counts the running time since it first read the stored value,
// and the first that reaches horizonInterval replaces the value. So many nodes count the time once.
type Keeper struct {
	data  *installation.Installation
	clock *clock.Clock
	log   *slog.Logger

	held       atomic.Bool  // Time has held background work back
	difference atomic.Int64 // reading.difference at the last check
	gap        atomic.Int64 // reading.gap at the last check
	outvoted   atomic.Bool  // this node's clock differs from the database's, and those of half the nodes do not

	mu    sync.Mutex // guards the fields below
	text  []byte     // of the setting
	since time.Time  // when text was first read
}

// reading is the state of the clocks at one moment.
type reading struct {
	local      time.Time     // of this machine
	difference time.Duration // of local from the database's clock; zero unless it exceeds MaxDifference
	text       []byte        // of the setting
	stored     clock.Horizon
	current    clock.Horizon
}

// holds reports whether the horizon is behind this machine's clock.
func (r reading) holds() bool { return r.difference != 0 || r.current.Waits() }

// gap returns how far the horizon is behind during a wait. It is zero on a node whose clock differs, because other nodes may be right.
func (r reading) gap() time.Duration {
	if r.difference != 0 || !r.current.Waits() {
		return 0
	}
	return r.local.Sub(r.current.At)
}

// Open stores the first horizon. Call it before the process records an event.
func Open(ctx context.Context, data *installation.Installation, c *clock.Clock, log *slog.Logger) *Keeper {
	h := &Keeper{data: data, clock: c, log: log}
	_, _ = h.read(ctx) // Keep tries again, and logs the error
	return h
}

// Gap returns how far the horizon was behind at the last check.
func (h *Keeper) Gap() time.Duration { return time.Duration(h.gap.Load()) }

// read reads the setting each time, because another node may have changed it, or the database may have been replaced by an older one.
func (h *Keeper) read(ctx context.Context) (r reading, err error) {
	var now time.Time
	if now, r.local, r.difference, err = h.readClocks(ctx); err != nil {
		return r, err
	}
	if r.text, err = h.data.DB.Setting(ctx, installation.HorizonSetting); errors.Is(err, fault.ErrNotFound) {
		r.text, err = h.begin(ctx, now)
	}
	if err != nil {
		return r, err
	}
	if json.Unmarshal(r.text, &r.stored) != nil {
		r.stored = clock.Horizon{At: time.Unix(0, 0)} // a damaged value counts as a gap
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.since.IsZero() || !bytes.Equal(h.text, r.text) {
		h.text, h.since = r.text, time.Now()
	}
	r.current = r.stored.Follow(now, time.Since(h.since))
	return r, nil
}

// begin stores the first horizon. In a database of an earlier release, that is the time of the newest event, unless it is in the future.
func (h *Keeper) begin(ctx context.Context, now time.Time) ([]byte, error) {
	newest, err := h.data.DB.Trail().Newest(ctx)
	if err != nil {
		return nil, err
	}
	if last := newest.Add(-h.clock.Offset()); !newest.IsZero() && last.Before(now) {
		now = last
	}
	text, err := json.Marshal(clock.Horizon{At: now})
	if err != nil {
		return nil, err
	}
	return h.data.DB.InitSetting(ctx, installation.HorizonSetting, text)
}

// Time returns the horizon by the installation's clock. It returns the zero time if nothing may be destroyed.
func (h *Keeper) Time(ctx context.Context) time.Time {
	r, err := h.read(ctx)
	if err == nil && !r.holds() {
		return r.local.Add(h.clock.Offset()) // the timers of background work use this clock
	}
	h.held.Store(true)
	if err != nil || r.difference != 0 { // Keep logs the error, CompareClocks the difference
		return time.Time{}
	}
	return r.current.At.Add(h.clock.Offset())
}

// Keep stores the horizon whenever it has moved far enough, or a wait has begun or ended, until ctx ends.
// It wakes background work when a wait has ended.
func (h *Keeper) Keep(ctx context.Context) {
	defer h.storeWait(ctx)
	for failed := false; ; {
		r, err := h.read(ctx)
		if err == nil {
			h.noteGap(r)
			if !r.holds() && h.held.Swap(false) {
				h.clock.Advance(0)
			}
			if r.current.Waits() != r.stored.Waits() || r.current.At.Sub(r.stored.At).Abs() >= horizonInterval {
				err = h.store(ctx, r)
			}
		}
		if err != nil && !failed && ctx.Err() == nil {
			h.log.Error("storing how far the clock is trusted failed; it is tried again", "error", err)
		}
		failed = err != nil
		if !delay.Sleep(ctx, Interval) {
			return
		}
	}
}

// noteGap keeps the gap for the metrics, and logs it when it has become long.
func (h *Keeper) noteGap(r reading) {
	if before := time.Duration(h.gap.Swap(int64(r.gap()))); before <= clock.LongGap && r.gap() > clock.LongGap {
		h.log.Warn(`the clock has skipped more than a week; if it is wrong, correct it before old events and backups are removed: see "keyward clock show"`,
			"lastRun", r.current.At)
	}
}

// storeWait stores the progress of a wait after ctx has ended, so that runs shorter than horizonInterval count too.
func (h *Keeper) storeWait(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastStoreTimeout)
	defer cancel()
	if r, err := h.read(ctx); err == nil && r.current.Waits() {
		_ = h.store(ctx, r) // a failure only makes the wait longer
	}
}

// store writes the horizon, unless this node's clock differs from the database's.
func (h *Keeper) store(ctx context.Context, r reading) error {
	if r.difference != 0 {
		return nil
	}
	text, err := json.Marshal(r.current)
	if err == nil {
		err = h.data.DB.ReplaceSetting(ctx, installation.HorizonSetting, r.text, text)
	}
	if errors.Is(err, fault.ErrConflict) {
		return nil // another node was faster
	}
	if err == nil && r.current.Waits() && !r.stored.Waits() {
		h.log.Info("the clock is far ahead of the last run, so deletions that became due in between wait", "lastRun", r.current.At)
	}
	return err
}

// Doubt implements operator.Horizon.
func (h *Keeper) Doubt(ctx context.Context) (operator.ClockDoubt, error) {
	r, err := h.read(ctx)
	if err != nil {
		return operator.ClockDoubt{}, err
	}
	if r.difference != 0 {
		return operator.ClockDoubt{Difference: r.difference}, nil
	}
	doubt := operator.ClockDoubt{Behind: r.current.Behind(r.local)}
	if r.current.Waits() {
		doubt.Gap, doubt.Wait = r.gap(), r.current.Remaining(r.local)
	}
	return doubt, nil
}

// Confirm implements operator.Horizon.
func (h *Keeper) Confirm(ctx context.Context, event *audit.Event) error {
	now, _, difference, err := h.readClocks(ctx)
	if err != nil || difference != 0 {
		return cmp.Or(err, operator.ErrClocksDiffer)
	}
	text, err := json.Marshal(clock.Horizon{At: now})
	if err == nil {
		err = h.data.DB.ChangeSetting(ctx, event, installation.HorizonSetting, text)
	}
	if err != nil {
		return fmt.Errorf("confirming the clock: %w", err)
	}
	h.clock.Advance(0) // wakes background work
	return nil
}
