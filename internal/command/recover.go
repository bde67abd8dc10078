package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"keyward/internal/base/terminal"
	"keyward/internal/server"
)

// recoverCommand is `keyward admin recover`.
type recoverCommand struct {
	Account string `help:"The account ID." absent:"the first account" placeholder:"NUMBER"`
	Replace bool   `help:"Delete the root user's other access keys, such as those from earlier recoveries."`
	rootKeyFlags
}

// Help implements kong.HelpProvider.
func (*recoverCommand) Help() string {
	return "The key belongs to the account's root user. The command needs a seal and the data directory or database. keyward does not have to be running."
}

// Run prints the command that makes a shell call with the new access key.
func (c *recoverCommand) Run(ctx context.Context, env Env) error {
	if c.Database != "" {
		return c.recoverNodes(ctx, env)
	}
	data, err := filepath.Abs(c.dir(env))
	if err != nil {
		return err
	}
	path, err := server.Recover(ctx, server.Recovery{
		Data: data, RecoveryRequest: c.request(), SealConfig: c.config(),
		Log: slog.New(slog.NewTextHandler(env.Stderr, nil)), Progress: commandProgress(env.Stderr).begin,
	})
	if errors.Is(err, server.ErrNoListener) {
		return hinted{fmt.Errorf("recovering access: %w", err), "try again when it is ready: " + terminal.Command("keyward", "admin", "recover", "--data", data)}
	}
	if err != nil {
		return c.explain(env, "recovering access", err)
	}
	_, err = fmt.Fprintln(env.Stdout, terminal.Command(".", path))
	return err
}

func (c *recoverCommand) request() server.RecoveryRequest {
	return server.RecoveryRequest{Account: c.Account, Replace: c.Replace}
}

// recoverNodes prints the commands that set the new access key in a shell.
func (c *recoverCommand) recoverNodes(ctx context.Context, env Env) error {
	key, err := server.RecoverNodes(ctx, server.NodeConfig{Database: c.Database, Common: server.Common{
		SealConfig: c.config(), Log: slog.New(slog.NewTextHandler(env.Stderr, nil)), Progress: commandProgress(env.Stderr).begin,
	}}, c.request())
	if err != nil {
		return c.explain(env, "recovering access", err)
	}
	_, err = fmt.Fprint(env.Stdout, key.Script())
	return err
}
