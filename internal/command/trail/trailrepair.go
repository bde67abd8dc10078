package trail

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/storage/salvage"
)

// trailRepair is `keyward admin trail repair`.
type trailRepair struct {
	Confirm bool `help:"Permanently remove the corrupted events. Without this flag, the command only shows what would be removed."`
	target.RootKeyFlags
}

// Needs implements target.Command.
func (c *trailRepair) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: c.Confirm}
}

// Run prints the damage. It can be repeated.
func (c *trailRepair) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	damage, err := installation.RepairTrail(ctx, selected, func(d salvage.Damage) error {
		if len(d.Missing) > 0 && !c.Confirm {
			return errors.New(terminal.Visible(d.Describe()) +
				"\nnothing was removed: a storage outage can also make rows appear corrupted; to remove them " +
				"permanently, repeat this command with --confirm")
		}
		return nil
	})
	if errors.Is(err, installation.ErrInUse) {
		return cli.Hinted(fmt.Errorf("repairing the audit log: %w", err), "stop keyward up, repeat this command, and start it again")
	}
	if err != nil {
		return c.Explain(env, "repairing the audit log", err)
	}
	found := "no events are corrupted"
	if len(damage.Tables) > 0 {
		found = terminal.Visible(damage.Describe())
	}
	_, err = fmt.Fprintf(env.Stdout, "%s\nCheck the audit log with keyward admin trail deliver.\n", found)
	return err
}
