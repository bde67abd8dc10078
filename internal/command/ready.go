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

// readyCommand is `keyward admin ready`. Containers without a shell need it for health checks.
type readyCommand struct {
	HSMs bool          `name:"hsms" help:"Also require that the node's HSMs have joined their clusters. Use this during a rolling upgrade."`
	Wait time.Duration `placeholder:"DURATION" help:"Retry until the check succeeds or this timeout expires, such as 3m."`
	jsonFlag
	installationFlags
}

// Needs implements Command.
func (readyCommand) Needs() Needs { return Needs{} }

// Run returns the result of the last check.
func (c readyCommand) Run(ctx context.Context, env TargetEnv) error {
	for deadline := time.Now().Add(c.Wait); ; {
		if err := c.check(ctx, env); err == nil || !time.Now().Before(deadline) || !delay.Sleep(ctx, readyInterval) {
			env.record(object{"ready": err == nil})
			return err
		}
	}
}

// check requests /readyz, which needs no access key and leaves no event.
func (c readyCommand) check(ctx context.Context, env TargetEnv) error {
	i, err := c.findHealth(env)
	if err != nil {
		return err
	}
	path := readyPath
	if c.HSMs {
		path += "/hsms"
	}
	err = requestReady(ctx, i.healthURL(), path)
	if _, silent := errors.AsType[*url.Error](err); silent && i.local.Endpoint != "" {
		return i.notRunning(err)
	}
	if errors.Is(err, server.ErrClosed) {
		if i.local.Endpoint == "" {
			return hinted{err, "keyward admin reopen, with --data DIR or --database URL"}
		}
		return hinted{err, reopenFolder(i.dir)}
	}
	if c.HSMs && errors.Is(err, errNotReady) {
		return hinted{err, "leave the other hosts running; to find the cause: keyward admin hsm-hosts; keyward doctor"}
	}
	return err
}
