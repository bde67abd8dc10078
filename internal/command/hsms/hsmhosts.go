package hsms

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// HSMHosts is `keyward admin hsm-hosts`.
type HSMHosts struct {
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (*HSMHosts) Needs() target.Needs { return target.Needs{} }

// Run prints a table. The faults of machines follow on standard error, because scripts read the table.
func (c *HSMHosts) Run(ctx context.Context, env target.Env) error {
	var out operator.ListMachinesOutput
	if err := c.CallOnce(ctx, env, "listing HSM hosts", "ListMachines", &operator.ListMachinesInput{}, &out); err != nil {
		return err
	}
	env.Record(out)
	if len(out.Machines) == 0 {
		return cli.Hinted(errors.New("the installation has no HSM hosts"), "keyward serve --hsms DIR …, on "+
			"each host that should run HSMs")
	}
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MACHINE\tADDRESS\tZONE\tSTATE\tHSMS")
	for _, m := range out.Machines {
		name, state := m.Label, m.State
		if m.Fault != nil {
			state = m.Fault.Code
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\n", terminal.Visible(aws.ToString(name)), aws.ToString(m.Address), aws.ToString(m.Zone), aws.ToString(state), len(m.HsmIds))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	for _, m := range out.Machines {
		if m.Fault != nil {
			fmt.Fprintf(env.Stderr, "\n%s\n%s\n", terminal.Visible(aws.ToString(m.Fault.Message)), terminal.Visible(aws.ToString(m.Fault.Remedy)))
		}
	}
	return nil
}

// RemoveHSMHost is `keyward admin remove-hsm-host`.
type RemoveHSMHost struct {
	Machine    string `arg:"" help:"The HSM host's ID, or its name as shown by \"admin hsm-hosts\"."`
	AcceptLoss bool   `help:"Continue even if the lost host held the only up-to-date copy of a cluster's users and keys. The cluster restarts from the newest remaining copy, and later changes are lost."`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*RemoveHSMHost) Needs() target.Needs { return target.Needs{Destructive: true} }

// Run removes the machine. Its HSMs appear on other machines of its zone within seconds.
func (c *RemoveHSMHost) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	var before, after operator.ListMachinesOutput
	_ = i.Call(ctx, "ListMachines", &operator.ListMachinesInput{}, &before) // only for the note; the caller may lack the permission
	err = i.Perform(ctx, "removing HSM host "+c.Machine, "ForgetMachine", &operator.ForgetMachineInput{Machine: &c.Machine, AcceptLoss: &c.AcceptLoss}, nil)
	if err != nil || i.Call(ctx, "ListMachines", &operator.ListMachinesInput{}, &after) != nil {
		return err
	}
	for _, m := range before.Machines {
		zone := aws.ToString(m.Zone)
		if len(m.HsmIds) > 0 && !slices.ContainsFunc(after.Machines, func(o operator.Machine) bool { return aws.ToString(o.Zone) == zone }) {
			fmt.Fprintf(env.Stderr, "the host's HSMs cannot restart until you add a host in zone %[1]s: keyward "+
				"serve --hsms DIR --hsm-zone %[1]s\n", terminal.Visible(zone))
			break
		}
	}
	return nil
}
