// Package door stops calls and background work while an installation is closed for a move.
package door

import (
	"context"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// Door lets calls or background work run while the installation is open. It implements wire.Door.
type Door struct {
	phase   atomic.Pointer[phase]
	running atomic.Int64
}

// phase is a time in which the installation is open or closed.
type phase struct {
	closed bool
	ended  chan struct{} // closed at its end
}

// New returns an open door.
func New() *Door {
	d := new(Door)
	d.phase.Store(&phase{ended: make(chan struct{})})
	return d
}

// Enter implements wire.Door. It counts before it looks, so Close either waits for the call or refuses it.
func (d *Door) Enter() bool {
	d.running.Add(1)
	if d.IsClosed() {
		d.Leave()
		return false
	}
	return true
}

// Leave implements wire.Door.
func (d *Door) Leave() { d.running.Add(-1) }

// IsClosed reports whether Enter refuses calls.
func (d *Door) IsClosed() bool { return d.phase.Load().closed }

// set begins a phase, unless the door is in such a phase already.
func (d *Door) set(closed bool) {
	old := d.phase.Load()
	if old.closed != closed && d.phase.CompareAndSwap(old, &phase{closed, make(chan struct{})}) {
		close(old.ended)
	}
}

// Open lets calls and work in again.
func (d *Door) Open() { d.set(false) }

// pollInterval is the time between two checks for calls or work that still run.
const pollInterval = 10 * time.Millisecond

// errReopened is returned if the installation was reopened before it was closed everywhere.
var errReopened = fault.New("InvalidStateException", "The installation was reopened before it was closed completely.")

// Close lets nothing more in, and waits until nothing runs. The door stays closed if ctx ends before.
func (d *Door) Close(ctx context.Context) error {
	d.set(true)
	for d.running.Load() > 0 {
		if !delay.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
		if !d.IsClosed() {
			return errReopened
		}
	}
	return nil
}

// WhileOpen returns work that ends when the door closes, and begins again when it opens.
func (d *Door) WhileOpen(work func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		for ctx.Err() == nil {
			if now := d.phase.Load(); !now.closed && d.Enter() {
				d.runUntil(ctx, now.ended, work)
			} else {
				awaitClose(ctx, now.ended)
			}
		}
	}
}

func (d *Door) runUntil(ctx context.Context, ended <-chan struct{}, work func(context.Context)) {
	defer d.Leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		awaitClose(ctx, ended)
		cancel()
	}()
	work(ctx)
	<-ctx.Done() // work that has nothing to do in this installation returns at once, and must not begin again
}

// awaitClose returns when a channel is closed or ctx ends.
func awaitClose(ctx context.Context, closed <-chan struct{}) {
	select {
	case <-closed:
	case <-ctx.Done():
	}
}
