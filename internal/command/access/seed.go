package access

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/aws/smithy-go"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/seed"
	"keyward/internal/server"
)

// SeedCommand is `keyward admin seed`.
type SeedCommand struct {
	File  string `arg:"" help:"The seed file, in the same format as for \"up --seed\"." placeholder:"FILE"`
	Check bool   `help:"Only check the file for errors. Does not require an installation."`
	strictSeedFlags
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (c *SeedCommand) Needs() target.Needs {
	if c.Check {
		return target.Needs{Discovery: target.DiscoverNothing}
	}
	return target.Needs{Destructive: true}
}

// Validate is called by the parser.
func (c *SeedCommand) Validate() error {
	return errors.Join(c.OnlyWithCheck(c.Check), c.validateStrict(c.Check))
}

// Run applies the file, or only checks it.
func (c *SeedCommand) Run(ctx context.Context, env target.Env) error {
	log := slog.New(slog.NewTextHandler(env.Stderr, nil))
	f, err := seed.Read(c.File, log)
	if err == nil && c.Region != "" {
		err = server.CheckRegion(c.Region)
	}
	env.Record(cli.Object{"valid": err == nil})
	if err != nil {
		return err
	}
	if c.Check {
		for _, w := range f.Foresee(cmp.Or(c.Account, installation.DefaultAccount)) {
			log.Warn(w.Text, "file", c.File, "line", w.Line)
		}
		if c.Strict {
			err = c.applyTemporarily(ctx, env, c.File, f)
			env.Record(cli.Object{"valid": err == nil})
		}
		return err
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	i.Config.Region = cmp.Or(c.Region, i.Config.Region)
	seeder := seed.New(c.File, f, i.Config, log)
	if err = seeder.Check(ctx, false); err == nil {
		err = seeder.Apply(ctx)
	}
	if _, unreachable := errors.AsType[*net.OpError](err); unreachable && *i.Config.BaseEndpoint == i.Local.Endpoint {
		return i.NotRunning(err)
	}
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return cli.AddHint(err, i.Hint("", refused.ErrorCode()))
	}
	return err
}

// SeedSchema is `keyward admin seed-schema`.
type SeedSchema struct{ target.NoDiscovery }

// Run prints the schema.
func (SeedSchema) Run(env target.Env) error {
	_, err := env.Stdout.Write(seed.Schema())
	return err
}
