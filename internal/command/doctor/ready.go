package doctor

import (
	"context"
	"errors"
	"net/url"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/server"
)

const readyInterval = 500 * time.Millisecond // between the checks of --wait

// ReadyCommand is `keyward admin ready`. Containers without a shell need it for health checks.
type ReadyCommand struct {
	HSMs bool          `name:"hsms" help:"Also require that the node's HSMs have joined their clusters. Use this during a rolling upgrade."`
	Wait time.Duration `placeholder:"DURATION" help:"Retry until the check succeeds or this timeout expires, such as 3m."`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (ReadyCommand) Needs() target.Needs { return target.Needs{} }

// Run returns the result of the last check.
func (c ReadyCommand) Run(ctx context.Context, env target.Env) error {
	for deadline := time.Now().Add(c.Wait); ; {
		if err := c.check(ctx, env); err == nil || !time.Now().Before(deadline) || !delay.Sleep(ctx, readyInterval) {
			env.Record(cli.Object{"ready": err == nil})
			return err
		}
	}
}

// check requests /readyz, which needs no access key and leaves no event.
func (c ReadyCommand) check(ctx context.Context, env target.Env) error {
	i, err := c.FindHealth(env)
	if err != nil {
		return err
	}
	path := target.ReadyPath
	if c.HSMs {
		path += "/hsms"
	}
	err = target.RequestReady(ctx, i.HealthURL(), path)
	if _, silent := errors.AsType[*url.Error](err); silent && i.Local.Endpoint != "" {
		return i.NotRunning(err)
	}
	if errors.Is(err, server.ErrClosed) {
		if i.Local.Endpoint == "" {
			return cli.Hinted(err, "keyward admin reopen, with --data DIR or --database URL")
		}
		return cli.Hinted(err, target.ReopenFolder(i.Dir))
	}
	if c.HSMs && errors.Is(err, target.ErrNotReady) {
		return cli.Hinted(err, "leave the other hosts running; to find the cause: keyward admin hsm-hosts; keyward doctor")
	}
	return err
}
