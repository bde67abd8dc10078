package backups

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// ReopenCommand is `keyward admin reopen`.
type ReopenCommand struct{ target.RootKeyFlags }

// Needs implements target.Command.
func (*ReopenCommand) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true}
}

// Run opens the installation. It can be repeated.
func (c *ReopenCommand) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	confirmed, err := installation.Reopen(ctx, selected)
	if errors.Is(err, installation.ErrNoListener) {
		return cli.Hinted(fmt.Errorf("reopening: %w", err), "try again: "+target.ReopenFolder(selected.Data))
	}
	if err != nil {
		return c.Explain(env, "reopening", err)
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
