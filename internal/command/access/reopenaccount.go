package access

import (
	"context"
	"fmt"

	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// ReopenAccount is `keyward admin reopen-account`.
type ReopenAccount struct {
	Account string `arg:"" help:"The 12-digit account ID."`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*ReopenAccount) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*ReopenAccount) Help() string {
	return "This undoes \"aws organizations close-account\". The account's credentials and keys work again. " +
		"Its key deletions and the expiry of its cluster backups resume after seven days."
}

// Run reopens the account.
func (c *ReopenAccount) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}

	in := operator.ReopenAccountInput{AccountId: &c.Account}
	if err := i.Perform(ctx, "reopening account "+c.Account, "ReopenAccount", &in, nil); err != nil {
		return err
	}

	_, err = fmt.Fprintf(env.Stdout, "Reopened account %s. Its key deletions resume in seven days.\n", c.Account)
	return err
}
