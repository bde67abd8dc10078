package servers

import (
	"context"

	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/installation"
)

// dropForeignSeed ignores the file's seed if the file was written for another data directory. After
// "source DIR/env", KEYWARD_DATA would otherwise redirect it to a real installation, where even a
// seed file without secrets would replace policies and aliases.
func (c *UpCommand) dropForeignSeed(ctx context.Context) {
	effective := c.Settings.Effective
	data := effective["data"]
	seed := effective["seed"]
	redirected := data.Source == settings.FromEnvironment && !daemon.Includes(data, data.From(settings.FromFile).Values)
	if c.Temporary || !redirected || c.Seed == "" || seed.Source != settings.FromFile {
		return
	}

	dir := installation.Dir(data.Values[0])
	if !cli.Exists(dir.Path(installation.RootKeyFile)) || dir.Seeded(ctx) {
		return
	}

	c.Settings.Warnf("seed (%s) is ignored: KEYWARD_DATA selects an existing installation that was never seeded, "+
		"instead of the file's data; unset KEYWARD_DATA, or specify --data", seed.Location)
	c.Seed = ""
	effective["seed"] = settings.Setting{Flag: seed.Flag, Values: seed.Default, Source: settings.FromDefault}
}
