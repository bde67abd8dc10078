package server

import (
	"context"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// door lets calls or background work run while the installation is open. It implements wire.Door.
type door struct {
	phase   atomic.Pointer[phase]
	running atomic.Int64
}

// phase is a time in which the installation is open or closed.
type phase struct {
	closed bool
	ended  chan struct{} // closed at its end
}

func newDoor() *door {
	d := new(door)
	d.phase.Store(&phase{ended: make(chan struct{})})
	return d
}

// Enter implements wire.Door. It counts before it looks, so close either waits for the call or refuses it.
func (d *door) Enter() bool {
	d.running.Add(1)
	if d.isClosed() {
		d.Leave()
		return false
	}
	return true
}

// Leave implements wire.Door.
func (d *door) Leave() { d.running.Add(-1) }

func (d *door) isClosed() bool { return d.phase.Load().closed }

// set begins a phase, unless the door is in such a phase already.
func (d *door) set(closed bool) {
	old := d.phase.Load()
	if old.closed != closed && d.phase.CompareAndSwap(old, &phase{closed, make(chan struct{})}) {
		close(old.ended)
	}
}

func (d *door) open() { d.set(false) }

// doorPollInterval is the time between two checks for calls or work that still run.
const doorPollInterval = 10 * time.Millisecond

// errReopened is returned if the installation was reopened before it was closed everywhere.
var errReopened = fault.New("InvalidStateException", "The installation was reopened before it was closed completely.")

// close lets nothing more in, and waits until nothing runs. The door stays closed if ctx ends before.
func (d *door) close(ctx context.Context) error {
	d.set(true)
	for d.running.Load() > 0 {
		if !delay.Sleep(ctx, doorPollInterval) {
			return ctx.Err()
		}
		if !d.isClosed() {
			return errReopened
		}
	}
	return nil
}

// whileOpen returns work that ends when the door closes, and begins again when it opens.
func (d *door) whileOpen(work func(context.Context)) func(context.Context) {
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

func (d *door) runUntil(ctx context.Context, ended <-chan struct{}, work func(context.Context)) {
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
