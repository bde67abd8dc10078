package command

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/aws/smithy-go"

	"keyward/internal/installation"
	"keyward/internal/seed"
	"keyward/internal/server"
)

// seedCommand is `keyward admin seed`.
type seedCommand struct {
	File  string `arg:"" help:"The seed file, in the same format as for \"up --seed\"." placeholder:"FILE"`
	Check bool   `help:"Only check the file for errors. Does not require an installation."`
	strictSeedFlags
	jsonFlag
	installationFlags
}

// Needs implements Command.
func (c *seedCommand) Needs() Needs {
	if c.Check {
		return Needs{Discovery: DiscoverNothing}
	}
	return Needs{Destructive: true}
}

// Validate is called by the parser.
func (c *seedCommand) Validate() error {
	return errors.Join(c.onlyWithCheck(c.Check), c.validateStrict(c.Check))
}

// Run applies the file, or only checks it.
func (c *seedCommand) Run(ctx context.Context, env TargetEnv) error {
	log := slog.New(slog.NewTextHandler(env.Stderr, nil))
	f, err := seed.Read(c.File, log)
	if err == nil && c.Region != "" {
		err = server.CheckRegion(c.Region)
	}
	env.record(object{"valid": err == nil})
	if err != nil {
		return err
	}
	if c.Check {
		for _, w := range f.Foresee(cmp.Or(c.Account, installation.DefaultAccount)) {
			log.Warn(w.Text, "file", c.File, "line", w.Line)
		}
		if c.Strict {
			err = c.applyTemporarily(ctx, env, c.File, f)
			env.record(object{"valid": err == nil})
		}
		return err
	}
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	i.config.Region = cmp.Or(c.Region, i.config.Region)
	seeder := seed.New(c.File, f, i.config, log)
	if err = seeder.Check(ctx, false); err == nil {
		err = seeder.Apply(ctx)
	}
	if _, unreachable := errors.AsType[*net.OpError](err); unreachable && *i.config.BaseEndpoint == i.local.Endpoint {
		return i.notRunning(err)
	}
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return addHint(err, i.hint("", refused.ErrorCode()))
	}
	return err
}

// seedSchema is `keyward admin seed-schema`.
type seedSchema struct{ NoDiscovery }

// Run prints the schema.
func (seedSchema) Run(env TargetEnv) error {
	_, err := env.Stdout.Write(seed.Schema())
	return err
}
