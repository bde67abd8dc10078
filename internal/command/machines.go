package command

import (
	"context"
	"errors"
	"fmt"
	"text/tabwriter"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/terminal"
	"keyward/internal/operator"
)

// machinesCommand is `keyward admin machines`.
type machinesCommand struct{ installationFlags }

// Run prints a table.
func (c *machinesCommand) Run(ctx context.Context, env Env) error {
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	var out operator.ListMachinesOutput
	if err := i.call(ctx, "listing the machines", "ListMachines", &operator.ListMachinesInput{}, &out); err != nil {
		return err
	}
	if len(out.Machines) == 0 {
		return hinted{errors.New("no machine runs HSMs for nodes of keyward serve"), "keyward serve --hsms DIR …, on each machine that should"}
	}
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MACHINE\tADDRESS\tZONE\tSTATE\tHSMS")
	for _, m := range out.Machines {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\n",
			terminal.Visible(aws.ToString(m.Name)), aws.ToString(m.Address), aws.ToString(m.Zone), aws.ToString(m.State), len(m.HsmIds))
	}
	return table.Flush()
}

// forgetMachine is `keyward admin forget-machine`.
type forgetMachine struct {
	Machine    string `arg:"" help:"The machine's name in \"admin machines\"."`
	AcceptLoss bool   `help:"Restart clusters from their newest remaining copies if no other machine has their newest users and keys."`
	installationFlags
}

// Run removes the machine. Its HSMs appear on other machines within seconds.
func (c *forgetMachine) Run(ctx context.Context, env Env) error {
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	return i.call(ctx, "forgetting "+c.Machine, "ForgetMachine", &operator.ForgetMachineInput{Machine: &c.Machine, AcceptLoss: &c.AcceptLoss}, nil)
}
