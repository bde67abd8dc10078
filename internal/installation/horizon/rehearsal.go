package horizon

import (
	"context"
	"errors"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/clock"
	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// maxOffset keeps the clock where certificates and timestamps still work.
const maxOffset = 100 * 366 * 24 * time.Hour

// RehearsalClock is the installation's clock as its operators move it.
type RehearsalClock struct {
	*clock.Clock
	Horizon *Keeper
	Allowed bool       // by --dev
	moving  sync.Mutex // held from the reading of the offset until it is changed
}

// Movable implements operator.Clock.
func (c *RehearsalClock) Movable() bool { return c.Allowed }

// Advance implements operator.Clock.
func (c *RehearsalClock) Advance(ctx context.Context, event *audit.Event, by time.Duration) error {
	if !c.Allowed {
		return operator.ErrNotRehearsal
	}
	c.moving.Lock()
	defer c.moving.Unlock()
	stored, err := c.Horizon.data.ClockOffset(ctx) // another process may have moved it
	if err != nil {
		return err
	}
	offset := max(stored, c.Offset()) + by
	if offset > maxOffset {
		return fault.New("ValidationException", "The clock would be more than a hundred years ahead.")
	}
	// A rehearsal must not wait for a gap, such as the last weekend.
	if err := c.Horizon.Confirm(ctx, nil); err != nil && !errors.Is(err, operator.ErrClocksDiffer) {
		return err
	}
	// Stored first: the clock must not run back at the next start.
	if err := c.Horizon.data.DB.ChangeSetting(ctx, event, installation.OffsetSetting, []byte(offset.String())); err != nil {
		return err
	}
	c.Clock.Advance(offset - c.Offset())
	return nil
}
