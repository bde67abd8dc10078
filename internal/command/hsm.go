package command

import (
	"context"
	"log/slog"

	"keyward/internal/hsm/hsmnode"
)

// hsmCommand is `keyward hsm`. `keyward up` starts one per HSM and sends its configuration over standard input.
type hsmCommand struct {
	NoDiscovery
	Name string `arg:"" optional:"" help:"The ID of the HSM. It only labels the process in the process list."`
	logFlags
}

// Run serves one HSM until its standard input is closed or ctx ends.
func (c hsmCommand) Run(ctx context.Context, env Env) error {
	return hsmnode.Main(ctx, env.Stdin, env.Stdout, c.logger(env.Stderr, slog.LevelInfo))
}
