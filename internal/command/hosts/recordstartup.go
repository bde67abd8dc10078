package hosts

import (
	"context"
	"fmt"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/setup"
)

// RecordStartup is `keyward record-startup`.
type RecordStartup struct {
	target.NoDiscovery
	Unit string `arg:"" help:"The name of the systemd unit."`
}

// Run runs as root, but inherits the service's environment.
func (c *RecordStartup) Run(ctx context.Context, env cli.Env) error {
	// HOME and LD_LIBRARY_PATH may lead to files that the service can write.
	if err := resetEnvironment(); err != nil {
		return err
	}

	if err := setup.RecordStartup(ctx, env.Schema, c.Unit); err != nil {
		return fmt.Errorf("saving the settings for keyward setup: %w", err)
	}
	return nil
}
