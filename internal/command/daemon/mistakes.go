package daemon

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/settings"
	"keyward/internal/installation/newseal"
)

// misnamedDatabase lists the variables that operators may guess for --database.
var misnamedDatabase = []string{
	"KEYWARD_DATABASE_URL", "KEYWARD_DATABASE_URI", "KEYWARD_DATABASE_DSN", "KEYWARD_DATABASE_FILE",
	"KEYWARD_DB", "KEYWARD_DB_URL",
}

// guardsCreation reports whether a mistake in a setting prevents the creation of an installation.
func guardsCreation(f settings.Flag) bool { return f.Name == "database" || f.Is(settings.Seal) }

// Mistake returns why these settings must not create an installation, or nil.
func (c *Configuration) Mistake() error {
	if _, ok := c.Effective["seal"]; !ok { // the command has no installation
		return nil
	}

	flags := newseal.Flags{
		SealKey:            c.Effective.Value("seal-key"),
		SealPassphraseFile: c.Effective.Value("seal-passphrase-file"),
		Seal:               c.Effective.Value("seal"),
	}
	return cmp.Or(c.emptySetting(), c.databaseVariable(), newseal.CheckVariables(os.Environ(), flags))
}

func (c *Configuration) emptySetting() error {
	sealIsTyped := len(c.seals(settings.FromCommandLine)) > 0 // it replaces all seals in the file

	for _, s := range c.Effective.Sorted() {
		isEmpty := s.Source != settings.FromDefault && c.Effective.Value(s.Name) == ""
		isReplaced := s.Is(settings.Seal) && sealIsTyped
		if guardsCreation(s.Flag) && isEmpty && !isReplaced {
			return &newseal.Mistake{
				Cause: fmt.Sprintf("%s (%s) is empty", s.Name, s.Origin()),
				Hint:  "specify a value, or remove the setting",
			}
		}
	}
	return nil
}

func (c *Configuration) databaseVariable() error {
	database := c.Effective["database"]
	if database.Source != settings.FromDefault {
		return nil
	}

	for _, variable := range os.Environ() {
		switch name, _, _ := strings.Cut(variable, "="); {
		case name == database.Variable:
			return &newseal.Mistake{
				Cause: name + " is empty",
				Hint:  "set it to the database's URL; to use SQLite instead: unset " + name,
			}
		case slices.Contains(misnamedDatabase, name):
			return &newseal.Mistake{
				Cause: name + " is set, but keyward does not read that variable",
				Hint:  "rename it to " + database.Variable + "; to use SQLite instead: unset " + name,
			}
		}
	}
	return nil
}
