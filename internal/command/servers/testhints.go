package servers

import (
	"errors"

	"keyward/internal/command/cli"
	"keyward/internal/installation/testmark"
)

const markHint = "\nonly if none of this installation's keys protects real data: "

// testFeaturesHint returns what to do about a rejected test feature, or "".
func (c *UpCommand) testFeaturesHint(err error) string {
	remove := "remove --dev, or the setting dev"
	rehearse := cli.StartRehearsal()
	if c.Seed != "" {
		rehearse = cli.StartRehearsal("--seed", c.Seed)
	}
	if !c.Dev {
		remove = "remove --seed, KEYWARD_SEED or the setting seed"
	}

	switch {
	case errors.Is(err, testmark.ErrNeedsDev):
		return "for a test installation, add --dev; for a real one, " + remove
	case errors.Is(err, testmark.ErrReal):
		return remove + "\nfor tests, use a new directory: " + rehearse +
			markHint + c.CommandFor(c.Data, "admin", "mark-as-test")
	}
	return ""
}

// testFeaturesHint returns what to do about a rejected --dev, or "".
func (c *ServeCommand) testFeaturesHint(err error) string {
	if !errors.Is(err, testmark.ErrReal) {
		return ""
	}
	return "remove --dev, or the setting dev\nfor tests, use an empty database, or a new directory: " +
		cli.StartRehearsal() + markHint + c.CommandFor("", "admin", "mark-as-test")
}
