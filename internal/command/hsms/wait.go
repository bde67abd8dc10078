package hsms

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis/performer"
)

// WaitCommand is `keyward wait`. It uses only AWS's APIs, which define no waiters for these states.
type WaitCommand struct {
	KeyStore waitKeyStore `cmd:"" help:"Wait for a key store to reach a connection state. Fails early if the connection fails."`
	Cluster  waitCluster  `cmd:"" help:"Wait for a cluster to reach a state."`
	Hsm      waitHSM      `cmd:"" help:"Wait for an HSM to reach a state."`
	Hsms     waitHSMs     `cmd:"" help:"Wait until no HSM is being created or deleted."`
	Backup   waitBackup   `cmd:"" help:"Wait until a cluster has a READY backup, and print the newest one's ID."`
}

type waitKeyStore struct {
	Store string `arg:"" placeholder:"ID|NAME" help:"The key store's ID or name."`
	State string `enum:"CONNECTED,DISCONNECTED,FAILED" default:"CONNECTED" placeholder:"STATE" help:"CONNECTED, DISCONNECTED or FAILED."`
	waitFlags
}

// Run prints the connection state, followed by the error code of a failed connection.
func (c *waitKeyStore) Run(ctx context.Context, env target.Env) error {
	hint := terminal.Command("keyward", "doctor", "--key-store", c.Store)
	return c.wait(ctx, env, hint, func(p performer.Performer) (string, error) {
		return p.AwaitStore(ctx, c.Store, kmstypes.ConnectionStateType(c.State))
	})
}

type waitCluster struct {
	Cluster string `arg:"" help:"The cluster's ID."`
	State   string `enum:"ACTIVE,UNINITIALIZED,INITIALIZED,DELETED" default:"ACTIVE" placeholder:"STATE" help:"ACTIVE, UNINITIALIZED, INITIALIZED or DELETED."`
	waitFlags
}

// Run prints the cluster's state.
func (c *waitCluster) Run(ctx context.Context, env target.Env) error {
	if err := requireIDPrefix(c.Cluster, "cluster-"); err != nil {
		return err
	}

	return c.wait(ctx, env, describeClustersHint, func(p performer.Performer) (string, error) {
		return p.AwaitCluster(ctx, c.Cluster, hsmtypes.ClusterState(c.State))
	})
}

type waitHSM struct {
	Hsm   string `arg:"" help:"The HSM's ID."`
	State string `enum:"ACTIVE,DELETED" default:"ACTIVE" placeholder:"STATE" help:"ACTIVE or DELETED."`
	waitFlags
}

// Run prints the HSM's state.
func (c *waitHSM) Run(ctx context.Context, env target.Env) error {
	if err := requireIDPrefix(c.Hsm, "hsm-"); err != nil {
		return err
	}

	return c.wait(ctx, env, describeClustersHint, func(p performer.Performer) (string, error) {
		return p.AwaitHSM(ctx, c.Hsm, hsmtypes.HsmState(c.State))
	})
}

type waitHSMs struct {
	Cluster string `arg:"" optional:"" help:"The cluster's ID. Omit it for all clusters in the account and Region."`
	Active  uint8  `placeholder:"N" help:"Also require at least this many ACTIVE HSMs in the cluster."`
	waitFlags
}

// Run prints the number of HSMs in each state.
func (c *waitHSMs) Run(ctx context.Context, env target.Env) error {
	if c.Cluster != "" || c.Active > 0 {
		if err := requireIDPrefix(c.Cluster, "cluster-"); err != nil {
			return err
		}
	}

	return c.wait(ctx, env, describeClustersHint, func(p performer.Performer) (string, error) {
		return p.AwaitHSMs(ctx, c.Cluster, int(c.Active))
	})
}

type waitBackup struct {
	Cluster string `arg:"" help:"The cluster's ID."`
	After   string `placeholder:"BACKUP" help:"Wait for a backup that is newer than the backup with this ID."`
	waitFlags
}

// Run prints the backup's ID.
func (c *waitBackup) Run(ctx context.Context, env target.Env) error {
	if err := requireIDPrefix(c.Cluster, "cluster-"); err != nil {
		return err
	}

	return c.wait(ctx, env, "aws cloudhsmv2 describe-backups", func(p performer.Performer) (string, error) {
		return p.AwaitBackup(ctx, c.Cluster, c.After)
	})
}

const describeClustersHint = "aws cloudhsmv2 describe-clusters"

// requireIDPrefix rejects an unset shell variable or the wrong kind of ID, which would otherwise
// look like a deleted resource.
func requireIDPrefix(id, prefix string) error {
	if strings.HasPrefix(id, prefix) {
		return nil
	}
	return cli.Hinted(fmt.Errorf("expected an ID that starts with %q, got %q", prefix, id), describeClustersHint)
}

// waitInterval keeps a wait well below AWS's five DescribeCustomKeyStores requests per second.
const waitInterval = 500 * time.Millisecond

type waitFlags struct {
	Timeout time.Duration `default:"30m" placeholder:"DURATION" help:"Fail after this time."`
}

// Needs implements target.Command.
func (waitFlags) Needs() target.Needs { return target.Needs{Discovery: target.DiscoverPod} }

// Validate is called by kong.
func (f waitFlags) Validate() error {
	if f.Timeout <= 0 {
		return errors.New("--timeout must be positive, such as 90s or 30m")
	}
	return nil
}

// wait shows progress while await runs, and prints its result.
func (f waitFlags) wait(
	ctx context.Context, env target.Env, hint string, await func(performer.Performer) (string, error),
) error {
	account, err := env.Target.Clients(ctx, env)
	if err != nil {
		return err
	}

	progress := cli.CommandProgress(env.Stderr)
	result, err := await(performer.Performer{
		AWS:      account,
		Interval: waitInterval,
		Limit:    f.Timeout,
		Announce: func(goal string) { progress.Begin("waiting for "+terminal.Visible(goal), 0) },
	})
	progress.Begin("", 0)
	if err != nil {
		return cli.Hinted(err, hint)
	}

	_, err = fmt.Fprintln(env.Stdout, terminal.Visible(result))
	return err
}
