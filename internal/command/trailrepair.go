package command

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/storage/salvage"
)

// trailRepair is `keyward admin trail repair`.
type trailRepair struct {
	Confirm bool `help:"Permanently remove the corrupted events. Without this flag, the command only shows what would be removed."`
	rootKeyFlags
}

// Needs implements Command.
func (c *trailRepair) Needs() Needs {
	return Needs{OpensData: true, ChangesData: true, Destructive: c.Confirm}
}

// Run prints the damage. It can be repeated.
func (c *trailRepair) Run(ctx context.Context, env TargetEnv) error {
	selected, err := c.selected(env)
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
		return hinted{fmt.Errorf("repairing the audit log: %w", err), "stop keyward up, repeat this command, and start it again"}
	}
	if err != nil {
		return c.explain(env, "repairing the audit log", err)
	}
	found := "no events are corrupted"
	if len(damage.Tables) > 0 {
		found = terminal.Visible(damage.Describe())
	}
	_, err = fmt.Fprintf(env.Stdout, "%s\nCheck the audit log with keyward admin trail deliver.\n", found)
	return err
}

// reportDamagedEvents prints the repair for the events that a backup lacks.
func (c *backupCommand) reportDamagedEvents(env TargetEnv, w backup.Written) {
	if w.Unpacked {
		env.reportWarnings([]error{fmt.Errorf("%w; they may be missing from the backup file", backup.ErrUnpacked)})
	}
	if len(w.Damage.Tables) > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "some audit events are corrupted, but keys do not depend on them; "+
			"to repair the audit log:\n  %s\n", c.repairTrail())
	}
}

// repairTrail returns the advice to repair the installation's trail. A database's URL may contain a password.
func (c *backupCommand) repairTrail() string {
	words := []string{"admin", "trail", "repair"}
	if c.Database != "" {
		return c.commandFor("", words...)
	}
	return c.commandFor(c.Data, words...) + " # while keyward up is stopped"
}
