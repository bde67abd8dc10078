package backups

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"keyward/internal/backup"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// continuousBackup is `keyward admin backup --continuous`. It signs with an owner session, because
// it must outlive the access keys of people.
type continuousBackup struct {
	*BackupCommand
	env    target.Env
	owner  *installation.OwnerCredentials
	failed atomic.Bool // a call has failed, so the session may have been revoked
}

func (c *BackupCommand) runContinuously(ctx context.Context, env target.Env) error {
	if c.export != nil {
		return errors.New("--continuous requires a directory to which the service's user can write")
	}

	continuous := &continuousBackup{BackupCommand: c, env: env}
	job := backup.Job{
		Installation: continuous.quietInstallation(),
		Destination:  func() (string, *backup.Storage) { return c.To, c.Storage() },
		Connect:      continuous.nextRequest,
		Wrote:        func(path string) { _, _ = fmt.Fprintln(env.Stdout, path) },
		Warn:         func(err error) { env.ReportWarnings([]error{err}) },
	}
	return job.Run(ctx)
}

func (c *continuousBackup) quietInstallation() installation.Config {
	config := c.installation(c.env)
	config.Progress = func(string, time.Duration) {}
	return config
}

// nextRequest starts afresh for each backup, because the endpoint, the passphrase and the bucket's
// credentials may have changed. Only the session is reused.
func (c *continuousBackup) nextRequest(ctx context.Context) (backup.Request, error) {
	i, err := c.ConnectToOrigin(ctx, c.env, c.Database)
	if err != nil {
		return backup.Request{}, err
	}

	if c.failed.Swap(false) || c.owner == nil {
		c.owner = target.OwnerCredentials(c.quietInstallation())
	}
	session, err := c.owner.Retrieve(ctx)
	if errors.Is(err, installation.ErrNoListener) {
		err = i.NotRunning(err)
	}
	if err != nil {
		return backup.Request{}, err
	}
	i.SignWith(c.owner)

	request := c.request(c.env, i, session.AccessKeyID)
	request.Config = c.quietInstallation()
	request.Call = func(ctx context.Context, operation string, in, out any) error {
		err := c.call(ctx, c.env, i, operation, in, out)
		if err != nil {
			c.failed.Store(true)
		}
		return err
	}
	return request, nil
}
