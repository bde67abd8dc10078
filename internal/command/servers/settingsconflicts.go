package servers

import (
	"context"

	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/installation"
)

// dropTestSettings ignores the file's seed and dev if the file was written for another data
// directory. After "source DIR/env", KEYWARD_DATA would otherwise redirect a test configuration,
// with its publicly known secrets, to a real installation.
func (c *UpCommand) dropTestSettings(ctx context.Context) {
	effective := c.Settings.Effective
	data := effective["data"]
	redirected := data.Source == settings.FromEnvironment && !daemon.Includes(data, data.From(settings.FromFile).Values)
	seed := c.Seed != "" && effective["seed"].Source == settings.FromFile
	dev := c.Dev && effective["dev"].Source == settings.FromFile
	if c.Temporary || !redirected || !seed && !dev {
		return
	}

	dir := installation.Dir(data.Values[0])
	if !cli.Exists(dir.Path(installation.RootKeyFile)) || dir.Seeded(ctx) {
		c.forTests = true
		return
	}

	drop := func(name string) {
		s := effective[name]
		c.Settings.Warnf("%s (%s) is ignored: KEYWARD_DATA selects an existing installation that was never seeded, "+
			"instead of the file's data; unset KEYWARD_DATA, or specify --data", name, s.Location)
		cli.FlagNamed(c.Settings.Flags, name).Target.SetZero()
		effective[name] = settings.Setting{Flag: s.Flag, Values: s.Default, Source: settings.FromDefault}
	}
	if seed {
		drop("seed")
	}
	if dev {
		drop("dev")
	}
}
