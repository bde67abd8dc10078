package servers

import (
	"context"
	"errors"
	"log/slog"

	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
)

// serveTemporarily is `keyward up --temporary`. It serves an installation in a new directory, and removes that directory at the end.
func (c *UpCommand) serveTemporarily(ctx context.Context, env cli.Env, log *slog.Logger, progress *cli.Progress) error {
	switch {
	case c.Data != "":
		return cli.Hinted(errors.New("--temporary deletes its data on exit and cannot be combined with --data"), "omit one of them")
	case c.Database != "":
		return cli.Hinted(errors.New("--temporary deletes the root key on exit, which would leave the database unreadable"), "omit --database, and unset KEYWARD_DATABASE")
	}

	return daemon.WithTemporaryDir(ctx, "keyward-up-", func(ctx context.Context, dir string) error {
		c.Data = dir
		err := c.serve(ctx, env, log, progress)
		return cli.AddHint(err, c.hint(err))
	})
}
