package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/clock"
	"keyward/internal/base/fault"
	"keyward/internal/console"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// maxOffset keeps the clock where certificates and timestamps still work.
const maxOffset = 100 * 366 * 24 * time.Hour

func (i *core) openClock(ctx context.Context) error {
	offset, err := i.data.ClockOffset(ctx)
	if err != nil {
		return err
	}
	i.clock = clock.New(offset)
	i.clock.OnMove(func() { i.changes.Note(console.Anything) })
	return nil
}

// rehearsalClock is the installation's clock as its operators move it.
type rehearsalClock struct {
	*clock.Clock
	data    *installation.Installation
	horizon *horizon
	allowed bool       // by --dev
	moving  sync.Mutex // held from the reading of the offset until it is changed
}

// Movable implements operator.Clock.
func (c *rehearsalClock) Movable() bool { return c.allowed }

// Advance implements operator.Clock.
func (c *rehearsalClock) Advance(ctx context.Context, event *audit.Event, by time.Duration) error {
	if !c.allowed {
		return operator.ErrNotRehearsal
	}
	c.moving.Lock()
	defer c.moving.Unlock()
	stored, err := c.data.ClockOffset(ctx) // another process may have moved it
	if err != nil {
		return err
	}
	offset := max(stored, c.Offset()) + by
	if offset > maxOffset {
		return fault.New("ValidationException", "The clock would be more than a hundred years ahead.")
	}
	// A rehearsal must not wait for a gap, such as the last weekend.
	if err := c.horizon.Confirm(ctx, nil); err != nil && !errors.Is(err, operator.ErrClocksDiffer) {
		return err
	}
	// Stored first: the clock must not run back at the next start.
	if err := c.data.DB.ChangeSetting(ctx, event, installation.OffsetSetting, []byte(offset.String())); err != nil {
		return err
	}
	c.Clock.Advance(offset - c.Offset())
	return nil
}
