package load

import (
	"context"
	"time"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

// Command is `keyward load`.
type Command struct {
	target.NoDiscovery
	KeyID    string        `required:"" help:"The key ID, ARN or alias of the KMS key." placeholder:"KEY"`
	Clients  int           `help:"The number of concurrent clients." default:"8" placeholder:"N"`
	Duration time.Duration `help:"How long to run." default:"60s" placeholder:"DURATION"`
}

// Help implements kong.HelpProvider.
func (*Command) Help() string {
	return "Prints throughput and errors every second. It finds the endpoint, Region and credentials as the AWS CLI does."
}

// Run encrypts and decrypts with the endpoint and credentials of the environment.
func (c *Command) Run(ctx context.Context, env cli.Env) error {
	return Load{KeyID: c.KeyID, Clients: c.Clients, Duration: c.Duration, Out: env.Stdout, Notes: env.Stderr}.Run(ctx)
}
