package trail

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// trailRemove is `keyward admin trail remove`.
type trailRemove struct {
	Before  string `required:"" help:"Remove the events and files of all accounts before this time, such as 2026-01-02T15:04:05Z." placeholder:"TIME"`
	Confirm bool   `help:"Permanently remove the events. Without this flag, the command only shows what would be removed."`
	target.RootKeyFlags
}

// Needs implements target.Command.
func (c *trailRemove) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: c.Confirm}
}

// Run can be repeated.
func (c *trailRemove) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	before, malformed := parseInstant(cmp.Or(c.Before, " ")) // the time is not optional
	if err := errors.Join(err, malformed); err != nil {
		return err
	}
	applied, unshrunk, err := installation.RemoveEvents(ctx, selected, before, c.Confirm)
	if unshrunk != nil {
		env.ReportWarnings([]error{fmt.Errorf("the database did not shrink, but will reuse the space for new events: %w", unshrunk)})
	}
	if errors.Is(err, installation.ErrInUse) {
		return cli.Hinted(fmt.Errorf("removing events: %w", err), "stop keyward up, repeat this command, and start it again")
	}
	if err != nil {
		return c.Explain(env, "removing events", err)
	}
	_, err = fmt.Fprintf(env.Stdout, "Removed the events before %s, "+
		"except those stored together with later events or delivered later.\n", applied)
	return err
}
