package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/settings"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
)

// Warnf adds a warning. Warnings name settings but never quote values, which may be secrets.
func (c *Configuration) Warnf(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

func (c *Configuration) LogWarnings(log *slog.Logger) {
	for _, warning := range c.warnings {
		log.Warn(warning)
	}
}

// checkOverrides warns about each value that the effective setting has replaced.
func (c *Configuration) checkOverrides(s settings.Setting, flag *kong.Flag, args []string) {
	note := ""
	if flag.IsCumulative() {
		note = ", and values from different sources are not merged"
	}
	for _, ignored := range s.Overridden {
		// A shell has KEYWARD_DATA in order to call an installation, so --data is no surprise there.
		if ignored.Location != cli.DataVariable && !Includes(s, ignored.Values) {
			c.Warnf("%s (%s) is ignored: %s (%s) takes precedence%s",
				s.Name, ignored.Origin(), s.Name, s.Origin(), note)
		}
	}

	typed := settings.Typed(args, s.Name)
	takesOneValue := !flag.IsCumulative() && !flag.IsBool()
	if takesOneValue && len(slices.Compact(typed)) > 1 {
		c.Warnf("--%s is specified more than once: only the last value is used", s.Name)
	}
}

// Includes reports whether all values are in effect.
func Includes(s settings.Setting, values []string) bool {
	for _, value := range values {
		same := func(own string) bool { return own == value || s.IsPath() && samePath(own, value) }
		if !slices.ContainsFunc(s.Values, same) {
			return false
		}
	}
	return true
}

// samePath is like SameFile, but also for files that do not exist yet.
func samePath(a, b string) bool {
	first, errA := filepath.Abs(a)
	second, errB := filepath.Abs(b)
	return errA == nil && errB == nil && first == second || cli.SameFile(a, b)
}

// checkValue warns about a value that the operator probably did not intend.
func (c *Configuration) checkValue(s settings.Setting, placeholder string) {
	switch {
	case s.Source == settings.FromDefault, len(s.Values) == 0 && guardsCreation(s.Flag):
	case len(s.Values) == 0:
		c.Warnf("%s (%s) is empty", s.Name, s.Origin())
	case slices.ContainsFunc(s.Values, usertext.HasPlaceholder), slices.Contains(s.Values, placeholder):
		c.Warnf("%s (%s) looks like an unfilled template: keyward uses the value literally", s.Name, s.Origin())
	}
}

// checkVariable warns about an empty variable, and about a guessed one such as KEYWARD_LISTEN.
func (c *Configuration) checkVariable(s settings.Setting) {
	if s.Source != settings.FromDefault || guardsCreation(s.Flag) {
		return
	}
	if s.Variable != "" {
		c.checkEmptyVariable(s.Variable)
		return
	}

	guessed := strings.ToUpper(strings.ReplaceAll("keyward-"+s.Name, "-", "_"))
	isGuessed := func(entry string) bool { return strings.HasPrefix(entry, guessed+"=") }
	if guessed != cli.DataVariable && slices.ContainsFunc(os.Environ(), isGuessed) {
		c.Warnf("%s is ignored: use --%s", guessed, s.Name)
	}
}

func (c *Configuration) checkEmptyVariable(variable string) {
	if value, ok := os.LookupEnv(variable); ok && value == "" {
		c.Warnf("%s is empty and is ignored", variable)
	}
}

// checkSeals warns if several sources specify seals, because a new installation gets only one.
func (c *Configuration) checkSeals(env cli.Env) {
	if _, ok := c.Effective["seal"]; !ok {
		return
	}

	typed := c.seals(settings.FromCommandLine)
	inFile := c.seals(settings.FromFile)
	if len(typed) > 0 && len(inFile) > 0 {
		c.Warnf("both --%s and %s (%s) specify a seal: a new installation ignores the seal in the configuration "+
			"file, and an existing installation accepts either; remove the unused setting",
			typed[0], inFile[0], c.Effective[inFile[0]].Location)
	} else if len(inFile) > 1 {
		c.Warnf("both %s and %s specify a seal: a new installation uses only %[1]s", inFile[0], inFile[1])
	}

	const variable = rootkey.PassphraseVariable
	passphrase := env.Getenv(variable)
	all := slices.Concat(typed, inFile)
	switch {
	case passphrase == "":
	case slices.Contains(all, "seal-passphrase-file"), slices.Equal(all, []string{"seal"}):
		c.Warnf("%s is ignored: %s takes precedence", variable, all[0])
	case slices.Equal(all, []string{"seal-key"}):
		c.Warnf("both %s and seal-key specify a seal: a new installation uses only the passphrase", variable)
	}
}

// seals returns the seal flags that a source sets, beginning with the one that seals a new root key.
func (c *Configuration) seals(from settings.Source) (names []string) {
	for _, name := range []string{"seal", "seal-passphrase-file", "seal-key"} {
		if s := c.Effective[name]; s.Source == from && len(s.Values) > 0 {
			names = append(names, name)
		}
	}
	return names
}
