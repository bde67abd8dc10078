package backups

import (
	"context"
	"errors"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/storage/postgres"
)

// requireFirstInstallation recognizes a lost database during an upgrade or a reinstallation.
func (c *chartInit) requireFirstInstallation() error {
	if c.Receipt == "" {
		return nil
	}

	return cli.Hinted(
		errors.New("the database is empty, but this release was installed before; nothing was changed"),
		target.ChartRestoreHint+"; to give up all keys and start over instead, uninstall the release, "+
			"delete its volumes, remove initialize from the values, and run: "+
			terminal.Command("kubectl", "delete", "configmap", c.Receipt),
	)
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
	return cli.Hinted(err, "the URL is in the Secret; for a private CA, set databaseCA.secret in the "+
		"chart's values instead of sslrootcert")
}
