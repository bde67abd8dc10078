package command

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/settings"
)

// warnf adds a warning. Warnings name settings but never quote values, which may be secrets.
func (c *configuration) warnf(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

func (c *configuration) logWarnings(log *slog.Logger) {
	for _, warning := range c.warnings {
		log.Warn(warning)
	}
}

// checkOverrides warns about each value that the effective setting has replaced.
func (c *configuration) checkOverrides(s settings.Setting, flag *kong.Flag, args []string) {
	note := ""
	if flag.IsCumulative() {
		note = ", and values from different sources are not merged"
	}
	for _, ignored := range s.Overridden {
		// A shell has KEYWARD_DATA in order to call an installation, so --data is no surprise there.
		if ignored.Location != dataVariable && !includes(s, ignored.Values) {
			c.warnf("%s (%s) is ignored: %s (%s) takes precedence%s",
				s.Name, ignored.Origin(), s.Name, s.Origin(), note)
		}
	}

	typed := settings.Typed(args, s.Name)
	takesOneValue := !flag.IsCumulative() && !flag.IsBool()
	switch {
	case typed != nil && s.Source != settings.FromCommandLine:
		c.warnf("%s (%s) is empty", s.Name, settings.FromCommandLine)
	case takesOneValue && len(slices.Compact(typed)) > 1:
		c.warnf("--%s is specified more than once: only the last value is used", s.Name)
	}
}

// includes reports whether all values are in effect.
func includes(s settings.Setting, values []string) bool {
	for _, value := range values {
		same := func(own string) bool { return own == value || s.IsPath() && samePath(own, value) }
		if !slices.ContainsFunc(s.Values, same) {
			return false
		}
	}
	return true
}

// samePath is like sameFile, but also for files that do not exist yet.
func samePath(a, b string) bool {
	first, errA := filepath.Abs(a)
	second, errB := filepath.Abs(b)
	return errA == nil && errB == nil && first == second || sameFile(a, b)
}

// unfilledTemplate matches the placeholders of shells, Kubernetes, Helm, Jinja, ERB and examples.
var unfilledTemplate = regexp.MustCompile(
	`\$[{(]|\$[A-Z_]{3,}\b|\{\{|<%|<[\w -]+>|%[A-Z_]{4,}%|@[A-Z_]{3,}@|__[A-Z_]+__|(?i:\b(change|replace)[-_]?me\b)`)

// checkValue warns about a value that the operator probably did not intend.
func (c *configuration) checkValue(s settings.Setting, placeholder string) {
	switch {
	case s.Source == settings.FromDefault:
	case len(s.Values) == 0:
		c.warnf("%s (%s) is empty", s.Name, s.Origin())
	case slices.ContainsFunc(s.Values, unfilledTemplate.MatchString), slices.Contains(s.Values, placeholder):
		c.warnf("%s (%s) looks like an unfilled template: keyward uses the value literally", s.Name, s.Origin())
	}
}

// checkVariable warns about an empty variable, and about a guessed one such as KEYWARD_LISTEN.
func (c *configuration) checkVariable(s settings.Setting) {
	if s.Source != settings.FromDefault {
		return
	}
	if s.Variable != "" {
		c.checkEmptyVariable(s.Variable)
		return
	}

	guessed := strings.ToUpper(strings.ReplaceAll("keyward-"+s.Name, "-", "_"))
	isGuessed := func(entry string) bool { return strings.HasPrefix(entry, guessed+"=") }
	if guessed != dataVariable && slices.ContainsFunc(os.Environ(), isGuessed) {
		c.warnf("%s is ignored: use --%s", guessed, s.Name)
	}
}

func (c *configuration) checkEmptyVariable(variable string) {
	if value, ok := os.LookupEnv(variable); ok && value == "" {
		c.warnf("%s is empty and is ignored", variable)
	}
}

// checkSeals warns if several sources specify seals, because a new installation gets only one.
func (c *configuration) checkSeals(env Env) {
	if _, ok := c.effective["seal"]; !ok {
		return
	}

	typed := c.seals(settings.FromCommandLine)
	inFile := c.seals(settings.FromFile)
	if len(typed) > 0 && len(inFile) > 0 {
		c.warnf("both --%s and %s (%s) specify a seal: a new installation ignores the seal in the configuration "+
			"file, and an existing installation accepts either; remove the unused setting",
			typed[0], inFile[0], c.effective[inFile[0]].Location)
	} else if len(inFile) > 1 {
		c.warnf("both %s and %s specify a seal: a new installation uses only %[1]s", inFile[0], inFile[1])
	}

	const variable = rootkey.PassphraseVariable
	passphrase := env.Getenv(variable)
	all := slices.Concat(typed, inFile)
	switch {
	case passphrase == "":
		c.checkEmptyVariable(variable)
	case slices.Contains(all, "seal-passphrase-file"), slices.Equal(all, []string{"seal"}):
		c.warnf("%s is ignored: %s takes precedence", variable, all[0])
	case slices.Equal(all, []string{"seal-key"}):
		c.warnf("both %s and seal-key specify a seal: a new installation uses only the passphrase", variable)
	case unfilledTemplate.MatchString(passphrase):
		c.warnf("%s looks like an unfilled template: keyward uses the value literally", variable)
	}
}

// seals returns the seal flags that a source sets, beginning with the one that seals a new root key.
func (c *configuration) seals(from settings.Source) (names []string) {
	for _, name := range []string{"seal", "seal-passphrase-file", "seal-key"} {
		if s := c.effective[name]; s.Source == from && len(s.Values) > 0 {
			names = append(names, name)
		}
	}
	return names
}
