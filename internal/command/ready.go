package command

import (
	"context"
	"errors"
	"net/url"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/server"
)

const readyInterval = 500 * time.Millisecond // between the checks of --wait

// ReadyCommand is `keyward admin ready`. Containers without a shell need it for health checks.
type ReadyCommand struct {
	HSMs bool          `name:"hsms" help:"Also require that the node's HSMs have joined their clusters. Use this during a rolling upgrade."`
	Wait time.Duration `placeholder:"DURATION" help:"Retry until the check succeeds or this timeout expires, such as 3m."`
	JSONFlag
	InstallationFlags
}

// Needs implements Command.
func (ReadyCommand) Needs() Needs { return Needs{} }

// Run returns the result of the last check.
func (c ReadyCommand) Run(ctx context.Context, env TargetEnv) error {
	for deadline := time.Now().Add(c.Wait); ; {
		if err := c.check(ctx, env); err == nil || !time.Now().Before(deadline) || !delay.Sleep(ctx, readyInterval) {
			env.Record(Object{"ready": err == nil})
			return err
		}
	}
}

// check requests /readyz, which needs no access key and leaves no event.
func (c ReadyCommand) check(ctx context.Context, env TargetEnv) error {
	i, err := c.FindHealth(env)
	if err != nil {
		return err
	}
	path := ReadyPath
	if c.HSMs {
		path += "/hsms"
	}
	err = RequestReady(ctx, i.HealthURL(), path)
	if _, silent := errors.AsType[*url.Error](err); silent && i.Local.Endpoint != "" {
		return i.NotRunning(err)
	}
	if errors.Is(err, server.ErrClosed) {
		if i.Local.Endpoint == "" {
			return Hinted(err, "keyward admin reopen, with --data DIR or --database URL")
		}
		return Hinted(err, ReopenFolder(i.Dir))
	}
	if c.HSMs && errors.Is(err, ErrNotReady) {
		return Hinted(err, "leave the other hosts running; to find the cause: keyward admin hsm-hosts; keyward doctor")
	}
	return err
}
