package access

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// RecoverCommand is `keyward admin recover`.
type RecoverCommand struct {
	Account string `help:"The account ID." absent:"the management account" placeholder:"NUMBER"`
	Replace bool   `help:"Delete the root user's other access keys, such as those from earlier recoveries."`
	exportsFlag
	target.RootKeyFlags
}

// Needs implements target.Command.
func (c *RecoverCommand) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: c.Replace}
}

// Help implements kong.HelpProvider.
func (*RecoverCommand) Help() string {
	return "The new access key belongs to the account's root user. The command requires a seal and the data " +
		"directory or database. keyward does not have to be running."
}

// Run prints the command that makes a shell call with the new access key.
func (c *RecoverCommand) Run(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	if c.Database != "" {
		return c.recoverNodes(ctx, env, selected)
	}
	path, err := installation.Recover(ctx, selected, c.request())
	if errors.Is(err, installation.ErrNoListener) {
		return cli.Hinted(fmt.Errorf("recovering access: %w", err), "try again when it is ready: "+terminal.Command("keyward", "admin", "recover", "--data", selected.Data))
	}
	if err != nil {
		return c.Explain(env, "recovering access", err)
	}
	return c.printLoad(env, path)
}

func (c *RecoverCommand) request() installation.RecoveryRequest {
	return installation.RecoveryRequest{Account: c.Account, Replace: c.Replace}
}

// recoverNodes prints the commands that set the new access key in a shell.
func (c *RecoverCommand) recoverNodes(ctx context.Context, env target.Env, selected installation.Config) error {
	key, err := installation.RecoverNodes(ctx, selected, c.request())
	if err != nil {
		return c.Explain(env, "recovering access", err)
	}
	_, err = fmt.Fprint(env.Stdout, key.Script())
	return err
}
