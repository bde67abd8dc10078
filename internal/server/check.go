package server

import (
	"context"
	"fmt"

	"keyward/internal/installation"
)

// Check validates the configuration and the files that it specifies. It writes nothing and opens no
// port. It reads the database only for test features, and contacts no other system.
func (c Config) Check(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	seeds, err := c.readSeeds()
	if err != nil {
		return err
	}
	if err := c.checkTestFeatures(ctx, seeds); err != nil {
		return err
	}

	sqlite := c.path(installation.SQLiteFile)
	if exists, _ := installation.Exists(sqlite); exists && c.Database != "" {
		return fmt.Errorf("%w: %s", installation.ErrHasSQLite, sqlite)
	}
	data := installation.Config{Data: c.Data, SealConfig: c.SealConfig, Log: c.Log}
	return data.CheckSeal(ctx, installation.Options{Mistake: c.Mistake, Temporary: c.Temporary})
}

// Check is like Config.Check, for a node.
func (c NodeConfig) Check(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	if err := c.checkTestFeatures(ctx); err != nil {
		return err
	}
	data := installation.Config{Database: c.Database, SealConfig: c.SealConfig, Log: c.Log}
	return data.CheckSeal(ctx, installation.Options{Mistake: c.Mistake})
}
