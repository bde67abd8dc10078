package doctor

import (
	"context"
	"fmt"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// LostChanges is `keyward admin lost-changes`.
type LostChanges struct {
	Confirm string `help:"After you have reapplied the lost changes, use this flag to clear the warning and the alert. To get the ID, run the command without this flag." placeholder:"ID"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (c *LostChanges) Needs() target.Needs { return target.Needs{Destructive: c.Confirm != ""} }

// Run lists the changes, or confirms their loss.
func (c *LostChanges) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	if c.Confirm != "" {
		return i.Perform(ctx, "confirming the loss", "ConfirmLostChanges", &operator.ConfirmLostChangesInput{LossId: &c.Confirm}, nil)
	}
	var out operator.ListLostChangesOutput
	if err := i.Perform(ctx, "listing lost changes", "ListLostChanges", &operator.ListLostChangesInput{}, &out); err != nil {
		return err
	}
	env.Record(out)
	lines := []string{"There are no unacknowledged reports of lost changes."}
	for _, check := range out.Checks { // at most one
		lines = []string{terminal.Visible(check.Text), ""}
		for _, step := range check.Repair {
			if lines = append(lines, "- "+terminal.Visible(step.Purpose)); step.Command != "" {
				lines = append(lines, "    "+terminal.Visible(step.Command))
			}
		}
	}
	_, err = fmt.Fprintln(env.Stdout, strings.Join(lines, "\n"))
	return err
}
