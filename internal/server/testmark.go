package server

import (
	"context"

	"keyward/internal/installation"
	"keyward/internal/installation/testmark"
	"keyward/internal/seed"
)

// checkTestFeatures rejects --dev and seeded secrets for a real installation, and changes nothing.
// seeds may be nil.
func (c *Config) checkTestFeatures(ctx context.Context, seeds *seed.File) error {
	features := testmark.Features{Dev: c.Dev}
	if seeds != nil && seeds.HasSecrets() {
		features.SecretSeed = c.Seed
	}
	return features.Check(ctx, installation.Config{Data: c.Data})
}

// checkTestFeatures is like Config.checkTestFeatures, for a node.
func (c *NodeConfig) checkTestFeatures(ctx context.Context) error {
	return testmark.Features{Dev: c.Dev}.Check(ctx, installation.Config{Database: c.Database})
}

// settleKind decides on the first startup whether the installation is for tests, and enforces that
// on later ones.
func (i *core) settleKind(ctx context.Context) error {
	kind, err := testmark.Features{Dev: i.common.Dev}.Settle(ctx, i.data)
	i.forTests = kind == testmark.Test

	if i.forTests && !i.common.Dev {
		i.common.Log.Warn("this is a test installation, even without --dev; keep real keys in another one")
	}
	return err
}
