package fleet

import (
	"context"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
)

// HSMs are read-only while the installation is closed. Requests only make the fleet read that state, so one that arrives late does no harm.

// reopenPoll is the time between two checks whether a closed installation is open again, in case no request arrives.
const reopenPoll = time.Second

// FollowClosing implements cloudhsm.Fleet.
func (f *Fleet) FollowClosing(ctx context.Context, hsmID string) error {
	if err := f.readClosed(ctx); err != nil {
		return err
	}
	u := f.unit(hsmID)
	if u == nil {
		return errNotRunning
	}
	return u.setReadOnly(ctx)
}

// readClosed updates f.closed, with which HSMs start.
func (f *Fleet) readClosed(ctx context.Context) error {
	if f.config.Closed == nil {
		return nil
	}
	f.readingClosed.Lock()
	defer f.readingClosed.Unlock()
	closed, err := f.config.Closed(ctx)
	if err != nil {
		return fmt.Errorf("reading whether the installation is closed: %w", err)
	}
	f.closed.Store(closed)
	return nil
}

// keepReadOnly corrects HSMs that have missed a request, until the fleet closes.
func (f *Fleet) keepReadOnly() {
	for delay.Sleep(f.ctx, reopenPoll) {
		ctx, cancel := context.WithTimeout(f.ctx, hangTime)
		if f.closed.Load() {
			_ = f.readClosed(ctx) // repeated in the next round
		}
		for _, u := range f.allUnits() {
			if u.lastHealth().Live {
				_ = u.setReadOnly(ctx) // likewise
			}
		}
		cancel()
	}
}

// setReadOnly sends the fleet's state to the HSM, unless the HSM has confirmed it on the current connection.
func (u *unit) setReadOnly(ctx context.Context) error {
	u.settingReadOnly.Lock()
	defer u.settingReadOnly.Unlock()
	want := readOnlyState{u.connection(), u.fleet.closed.Load()}
	if want.conn == nil {
		return errNotRunning
	}
	if u.readOnly == want {
		return nil
	}
	u.readOnly = readOnlyState{}
	err := want.conn.Call(ctx, hsmproto.OpSetReadOnly, hsmproto.SetReadOnlyRequest{ReadOnly: want.on}, nil)
	if err == nil {
		u.readOnly = want
	}
	return err
}

// readOnlyState is what an HSM has confirmed. A new connection may lead to a new process.
type readOnlyState struct {
	conn *hsmproto.Conn
	on   bool
}
