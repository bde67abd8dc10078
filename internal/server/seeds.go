package server

import (
	"cmp"
	"context"

	"keyward/internal/seed"
)

// exampleHSMs is the number of HSMs of the example, and of key stores in seed files that do not name one.
const exampleHSMs = 2

// readSeeds reads the seed file, or returns nil without one.
func (c *Config) readSeeds() (*seed.File, error) {
	if c.Seed == "" || c.ParsedSeed != nil {
		return c.ParsedSeed, nil
	}
	return seed.Read(c.Seed, c.Log)
}

// applySeeds creates and changes what the seed file describes. All of it is checked before anything is changed.
func (i *standalone) applySeeds(ctx context.Context, f *seed.File) error {
	if f == nil {
		return nil
	}
	i.config.Progress("applying "+i.config.Seed, 0)
	seeder := seed.New(i.config.Seed, f, i.asAdministrator(), i.config.Log)
	if err := seeder.Check(ctx, true); err != nil {
		return err
	}
	for _, store := range f.KeyStores {
		if err := i.buildStore(ctx, store.Name, cmp.Or(store.HSMs, exampleHSMs)); err != nil {
			return err
		}
	}
	return seeder.Apply(ctx)
}
