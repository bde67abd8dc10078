package server

import (
	"context"

	"keyward/internal/base/clock"
	"keyward/internal/console"
	"keyward/internal/installation/horizon"
)

func (i *core) openClock(ctx context.Context) error {
	offset, err := i.data.ClockOffset(ctx)
	if err != nil {
		return err
	}
	i.clock = clock.New(offset)
	i.clock.OnMove(func() { i.changes.Note(console.Anything) })
	i.horizon = horizon.Open(ctx, i.data, i.clock, i.common.Log)
	i.background(i.work.WhileOpen(i.horizon.Keep))
	i.metrics.AddClockGap(i.horizon.Gap)
	return nil
}

// watchClock compares this node's clock with the database's, first before the node takes a lease.
func (n *node) watchClock(ctx context.Context) error {
	_ = n.horizon.CompareClocks(ctx) // horizon.Keep logs errors of the database
	n.every(horizon.Interval, func(ctx context.Context) { _ = n.horizon.CompareClocks(ctx) })
	n.metrics.AddClockDifference(n.horizon.Difference)
	return nil
}

// followClock moves the clock after another node has moved its clock.
func (n *node) followClock(ctx context.Context) {
	offset, err := n.data.ClockOffset(ctx)
	if by := offset - n.clock.Offset(); err == nil && by > 0 {
		n.clock.Advance(by)
	}
	if err != nil && ctx.Err() == nil {
		n.config.Log.Error("moving the clock as another node did failed", "error", err)
	}
}
