package command

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/installation"
)

// reopenCommand is `keyward admin reopen`.
type reopenCommand struct{ rootKeyFlags }

// Needs implements Command.
func (*reopenCommand) Needs() Needs {
	return Needs{OpensData: true, ChangesData: true}
}

// Run opens the installation. It can be repeated.
func (c *reopenCommand) Run(ctx context.Context, env TargetEnv) error {
	selected, err := c.selected(env)
	if err != nil {
		return err
	}
	confirmed, err := installation.Reopen(ctx, selected)
	if errors.Is(err, installation.ErrNoListener) {
		return hinted{fmt.Errorf("reopening: %w", err), "try again: " + reopenFolder(selected.Data)}
	}
	if err != nil {
		return c.explain(env, "reopening", err)
	}
	state := "The installation is open."
	switch {
	case c.Database != "":
		state = "The database is open. Running nodes resume automatically: check each node with keyward admin ready."
	case !confirmed:
		state = "The installation is no longer closed, but is not running: start it with keyward up."
	}
	_, err = fmt.Fprintln(env.Stdout, state, "Changes made in any installation restored from its "+
		"backup are not copied back.")
	return err
}
