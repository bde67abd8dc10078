package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// serveTemporarily is `keyward up --temporary`. It serves an installation in a new directory, and removes that directory at the end.
func (c *upCommand) serveTemporarily(ctx context.Context, env Env, log *slog.Logger, progress *progress) (err error) {
	switch {
	case c.Data != "":
		return hinted{errors.New("--temporary deletes its data on exit and cannot be combined with --data"), "omit one of them"}
	case c.Database != "":
		return hinted{errors.New("--temporary deletes the root key on exit, which would leave the database unreadable"), "omit --database, and unset KEYWARD_DATABASE"}
	}
	ctx, release := holdSignals(ctx)
	defer release()
	if c.Data, err = os.MkdirTemp("", "keyward-up-"); err != nil {
		return hinted{fmt.Errorf("creating the directory of --temporary: %w", err), "set TMPDIR to a directory that this user can write to"}
	}
	err = c.serve(ctx, env, log, progress)
	err = errors.Join(err, os.RemoveAll(c.Data))
	return addHint(err, c.hint(err))
}

// holdSignals keeps the usual signals from killing the process until release is called. Ctrl-C, SIGTERM and a closed terminal only end the
// returned context, however often they come. A closed pipe for the output only makes writes fail.
func holdSignals(ctx context.Context) (_ context.Context, release func()) {
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		ending = append(ending, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, ending...)
	unread := make(chan os.Signal, 1)
	signal.Notify(unread, syscall.SIGPIPE)
	return ctx, func() {
		signal.Stop(unread)
		stop()
	}
}
