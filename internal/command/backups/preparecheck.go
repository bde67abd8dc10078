package backups

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
)

type chartCheck struct {
	target.NoDiscovery
	Receipt string `help:"The ConfigMap that records the first installation." required:"" placeholder:"NAME"`
	target.RootKeyFlags
}

// Run fails if new pods could not start. It changes nothing, so the running version keeps serving.
func (c *chartCheck) Run(ctx context.Context, env target.Env) error {
	config, err := c.Selected(env)
	if err != nil {
		return err
	}

	empty, err := awaitVerifiedDatabase(ctx, env, c.Database)
	if err != nil {
		return err
	}
	if empty {
		return cli.Hinted(
			errors.New("the database is empty, but this release was installed before; nothing was changed"),
			target.ChartRestoreHint+"; to give up all keys and start over instead, uninstall the release, "+
				"delete its volumes, and run: "+terminal.Command("kubectl", "delete", "configmap", c.Receipt),
		)
	}
	return checkSeal(ctx, env, config)
}

// awaitVerifiedDatabase is like awaitDatabase, but also verifies the standbys in the URL.
func awaitVerifiedDatabase(ctx context.Context, env target.Env, url string) (empty bool, err error) {
	if empty, err = awaitDatabase(ctx, env, url); err != nil {
		return false, err
	}
	return empty, addChartTLSHint(postgres.VerifyServers(ctx, url))
}

func addChartTLSHint(err error) error {
	if !errors.Is(err, postgres.ErrUnverified) {
		return err
	}
	return cli.Hinted(err, "change the URL in the Secret, or set databaseCA.secret in the chart's values "+
		"instead of sslrootcert; then repeat the command")
}

func checkSeal(ctx context.Context, env target.Env, config installation.Config) error {
	if err := installation.TrySeal(ctx, config); err != nil {
		return cli.Hinted(err, "put the seal of this database into the Secret")
	}

	_, err := fmt.Fprintln(env.Stdout, "The database has an installation, and the seal unlocks it.")
	return err
}
