package hosts

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/systemd"
)

// checkStopped only checks that the unit could verify its database. Its seal and its database may
// well be unavailable, as at a disaster recovery site.
func (c *CheckRestart) checkStopped(ctx context.Context, env cli.Env) error {
	if used, err := systemd.Find(ctx, env.Schema, ""); err == nil && used.Name != c.Unit {
		return nil // this unit's settings are left over from a move
	}

	service, err := systemd.Find(ctx, env.Schema, c.Unit)
	if err != nil {
		return nil //nolint:nilerr // the settings of a stopped unit may be unfinished
	}

	err = withinLimit(ctx, restartCheckTimeout, func(ctx context.Context) (err error) {
		if service.Environment, err = service.FullEnvironment(ctx); err != nil {
			return err
		}
		return checkDatabase(ctx, service, postgres.VerifyServers)
	})
	if err != nil {
		return fmt.Errorf("%s is stopped, and could not start with this version: %w", c.Unit, err)
	}
	return nil
}

// logIn requires a working primary. It also verifies the standbys, which must work after a failover.
func logIn(ctx context.Context, url string) error {
	if err := postgres.VerifyServers(ctx, url); err != nil {
		return err
	}
	_, err := postgres.Inspect(ctx, url)
	return err
}

// checkDatabase calls check as the service, if that uses PostgreSQL.
func checkDatabase(ctx context.Context, s *systemd.Service, check func(context.Context, string) error) error {
	url := s.Flag("database")
	hint := settingsHint(s.Unit)

	err := s.Run(func() (err error) {
		if dir := installation.Dir(s.Data()); url == "" && dir != "" {
			hint = "correct the URL in: " + dir.Path(installation.URLFile)
			url, err = dir.DatabaseURL()
		}
		if url == "" {
			return err
		}
		return check(ctx, url)
	})

	switch {
	case !s.Conclusive(err):
		return nil
	case errors.Is(err, postgres.ErrUnverified):
		return cli.Hinted(err, hint)
	default:
		return cli.Hinted(err, "repair the database, or "+hint)
	}
}
