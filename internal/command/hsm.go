package command

import (
	"context"
	"log/slog"

	"keyward/internal/hsm/hsmnode"
)

// HSMCommand is `keyward hsm`. `keyward up` starts one per HSM and sends its configuration over standard input.
type HSMCommand struct {
	NoDiscovery
	Name string `arg:"" optional:"" help:"The ID of the HSM. It only labels the process in the process list."`
	LogFlags
}

// Run serves one HSM until its standard input is closed or ctx ends.
func (c HSMCommand) Run(ctx context.Context, env Env) error {
	return hsmnode.Main(ctx, env.Stdin, env.Stdout, c.Logger(env.Stderr, slog.LevelInfo))
}
