package backups

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/installation/newseal"
	"keyward/internal/server"
	"keyward/internal/storage/postgres"
)

// PrepareDatabase has the hooks of the Helm chart. Its nodes run with --no-init, because a pod
// cannot tell a lost database from a new one.
type PrepareDatabase struct {
	Init    chartInit    `cmd:"" help:"Create a new installation, unless the database has one."`
	Restore chartRestore `cmd:"" help:"Restore a backup for nodes that wait for it."`
}

type chartInit struct {
	target.NoDiscovery
	Backups string `help:"Refuse to create one if this destination has backups. Empty if there is no destination." allowempty:"" placeholder:"PATH" s3:""`
	Receipt string `help:"Refuse to create one, because this ConfigMap records an earlier one." env:"KEYWARD_INSTALLED" placeholder:"NAME"`
	cli.S3Flag
	target.RootKeyFlags
}

// Run creates only the tables and the root key. The first node does the rest, with its settings.
// Before an upgrade, it only checks that new pods could use the database.
func (c *chartInit) Run(ctx context.Context, env target.Env) error {
	empty, err := awaitVerifiedDatabase(ctx, env, c.Database)
	if err != nil {
		return err
	}
	if !empty {
		return requireSeal(ctx, env, c.RootKeyFlags)
	}

	if err := c.requireFirstInstallation(); err != nil {
		return err
	}
	if err := c.requireNoBackups(ctx, env); err != nil {
		return err
	}

	config, err := c.Selected(env)
	if err != nil {
		return err
	}
	mistake := newseal.CheckVariables(os.Environ(), newseal.Flags(config.SealConfig))
	created, err := installation.Open(ctx, config, installation.Options{Mode: installation.Start, Mistake: mistake})
	if err != nil {
		return err
	}
	if err := created.Close(); err != nil {
		return err
	}

	_, err = fmt.Fprintln(env.Stdout, "Created a new installation.")
	return err
}

func requireSeal(ctx context.Context, env target.Env, flags target.RootKeyFlags) error {
	config, err := flags.Selected(env)
	if err != nil {
		return err
	}
	if err := installation.TrySeal(ctx, config); err != nil {
		return cli.Hinted(err, "put the seal of this database into the Secret")
	}

	_, err = fmt.Fprintln(env.Stdout, "The database has an installation, and the seal unlocks it.")
	return err
}

// requireNoBackups recognizes a lost database when the chart is installed again.
func (c *chartInit) requireNoBackups(ctx context.Context, env target.Env) error {
	if c.Backups == "" {
		return nil
	}

	var found bool
	err := retryDuringOutage(ctx, env, func() (err error) {
		found, err = c.Storage().HasBackups(ctx, c.Backups)
		return err
	})

	switch {
	case err != nil:
		return cli.Hinted(fmt.Errorf("looking for earlier backups: %w", err), "check the chart's backup values")
	case found:
		return cli.Hinted(
			fmt.Errorf("the database is empty, but %s has backups; nothing was changed", c.Backups),
			target.ChartRestoreHint+"; for a new installation, choose another backup destination",
		)
	}
	return nil
}

type chartRestore struct {
	RestoreCommand
	Done  bool   `help:"The chart has already carried out this request." env:"KEYWARD_RESTORE_DONE"`
	Nodes string `help:"The port and the DNS name of all nodes." required:"" placeholder:"ADDR"`

	// The chart sets these through variables.
	Request string `help:"Identifies this request." env:"KEYWARD_RESTORE_REQUEST"`
	History string `help:"Look for earlier uses of the request in these backups." env:"KEYWARD_RESTORE_HISTORY"`
}

// Needs implements target.Command.
func (*chartRestore) Needs() target.Needs { return target.Needs{Discovery: target.DiscoverNothing} }

// Run restores the backup. If the request is left over from an earlier restore, it checks the database
// like chartInit instead.
func (c *chartRestore) Run(ctx context.Context, env target.Env) error {
	empty, err := awaitVerifiedDatabase(ctx, env, c.Database)
	if err != nil {
		return err
	}

	done, err := c.isDone(ctx, env, empty)
	switch {
	case err != nil:
		return fmt.Errorf("checking whether this restore.id was already used: %w", err)
	case done && empty:
		return cli.Hinted(
			errors.New("the database is empty, but this restore.id was already used; nothing was restored"),
			"to restore the newest backup, choose a new restore.id, "+
				"and make sure that restore.from and restore.args do not select an earlier one",
		)
	case done:
		_, _ = fmt.Fprintln(env.Stdout, "This restore.id was already used, so nothing was restored.")
		return requireSeal(ctx, env, target.RootKeyFlags{Database: c.Database, SealFlags: c.SealFlags})
	case !empty:
		return cli.Hinted(
			fmt.Errorf("%w; nothing was restored", postgres.ErrNotEmpty),
			"choose an empty database, or remove the restore values",
		)
	}

	if err := c.awaitNodes(ctx); err != nil {
		return cli.Hinted(
			fmt.Errorf("%w; nothing was restored", err),
			"delete all of keyward's pods, and try again with a new restore.id",
		)
	}

	c.forChart = true
	c.request = c.Request
	err = c.RestoreCommand.Run(ctx, env)
	if errors.Is(err, cli.ExitStatus(cli.StatusIncomplete)) {
		return cli.Hinted(
			errors.New("the database was restored, but the backup is incomplete"),
			"read the warnings above, and then repeat the command to continue with this backup",
		)
	}
	return err
}

// isDone reports whether the request was carried out before. The chart cannot tell if Helm died
// during the restore, if the namespace was lost, or if it was only rendered.
func (c *chartRestore) isDone(ctx context.Context, env target.Env, empty bool) (bool, error) {
	switch {
	case c.Done || c.Request == "":
		return c.Done, nil
	case !empty:
		request, err := installation.RestoreRequest(ctx, c.Database)
		return request == c.Request, err
	default:
		return c.isInHistory(ctx, env)
	}
}

// awaitNodes allows for the time that deleted pods take to stop and to leave DNS.
func (c *chartRestore) awaitNodes(ctx context.Context) error {
	for deadline := time.Now().Add(90 * time.Second); ; {
		err := requireWaitingNodes(ctx, c.Nodes)
		if err == nil || time.Now().After(deadline) || !delay.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// requireWaitingNodes returns an error if a node may still have the caches and HSMs of the lost
// database.
func requireWaitingNodes(ctx context.Context, service string) error {
	name, port, err := net.SplitHostPort(service)
	if err != nil {
		return err
	}

	addresses, err := net.DefaultResolver.LookupHost(ctx, name)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return nil
	}
	if err != nil {
		return fmt.Errorf("listing the nodes: %w", err)
	}

	for _, address := range addresses {
		err := target.RequestReady(ctx, "https://"+net.JoinHostPort(address, port), target.ReadyPath)
		state, responds := errors.AsType[target.NotReadyError](err)

		switch {
		case state.Cause == server.CauseEmptyDatabase, errors.Is(err, syscall.ECONNREFUSED):
		case err == nil, responds:
			return fmt.Errorf("the node at %s has not restarted with the empty database", address)
		default:
			return fmt.Errorf("cannot tell whether a node is still running: %w", err)
		}
	}
	return nil
}
