package server

import (
	"context"
	"fmt"

	"keyward/internal/installation"
)

// Check validates the configuration and the files that it specifies. It writes nothing, opens no
// port and contacts no other system.
func (c Config) Check(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	if _, err := c.readSeeds(); err != nil {
		return err
	}

	sqlite := c.path(installation.SQLiteFile)
	if exists, _ := installation.Exists(sqlite); exists && c.Database != "" {
		return fmt.Errorf("%w: %s", installation.ErrHasSQLite, sqlite)
	}
	return installation.Config{Data: c.Data, SealConfig: c.SealConfig}.CheckSeal(ctx)
}

// Check is like Config.Check, for a node.
func (c NodeConfig) Check(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	return installation.Config{Database: c.Database, SealConfig: c.SealConfig}.CheckSeal(ctx)
}
