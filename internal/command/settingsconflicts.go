package command

import (
	"context"

	"keyward/internal/installation"
)

// commandLineSeal returns the seal that the command line specifies, if any.
func (c *configuration) commandLineSeal() installation.SealConfig {
	typed := func(name string) string {
		if s := c.effective[name]; s.source == fromCommandLine && len(s.values) > 0 {
			return s.values[0]
		}
		return ""
	}

	return installation.SealConfig{
		SealKey:            typed("seal-key"),
		SealPassphraseFile: typed("seal-passphrase-file"),
		Seal:               typed("seal"),
	}
}

// dropTestSettings ignores the file's seed and dev if the file was written for another data
// directory. After "source DIR/env", KEYWARD_DATA would otherwise redirect a test configuration,
// with its publicly known secrets, to a real installation.
func (c *upCommand) dropTestSettings(ctx context.Context) {
	settings := &c.settings
	data := settings.effective["data"]
	redirected := data.source == fromEnvironment && !data.includes(settings.file["data"].values)
	seed := c.Seed != "" && settings.effective["seed"].source == fromFile
	dev := c.Dev && settings.effective["dev"].source == fromFile
	if c.Temporary || !redirected || !seed && !dev {
		return
	}

	dir := installation.Dir(data.values[0])
	if !exists(dir.Path(installation.RootKeyFile)) || dir.Seeded(ctx) {
		c.forTests = true
		return
	}

	drop := func(name string) {
		s := settings.effective[name]
		settings.warnf("%s (%s) is ignored: KEYWARD_DATA selects an existing installation that was never seeded, "+
			"instead of the file's data; unset KEYWARD_DATA, or specify --data", name, s.location)
		s.flag.Target.SetZero()
		settings.effective[name] = setting{flag: s.flag, values: flagValues(s.flag.Target), source: fromDefault}
	}
	if seed {
		drop("seed")
	}
	if dev {
		drop("dev")
	}
}
