package servers

import (
	"context"
	"log/slog"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/hsm/hsmnode"
)

// HSMCommand is `keyward hsm`. `keyward up` starts one per HSM and sends its configuration over standard input.
type HSMCommand struct {
	target.NoDiscovery
	Name string `arg:"" optional:"" help:"The ID of the HSM. It only labels the process in the process list."`
	cli.LogFlags
}

// Run serves one HSM until its standard input is closed or ctx ends.
func (c HSMCommand) Run(ctx context.Context, env cli.Env) error {
	return hsmnode.Main(ctx, env.Stdin, env.Stdout, c.Logger(env.Stderr, slog.LevelInfo))
}
