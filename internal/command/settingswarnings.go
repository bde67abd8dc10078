package command

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"keyward/internal/base/rootkey"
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
func (c *configuration) checkOverrides(s setting, env Env) {
	name := s.flag.Name
	overridden := func(origin string) {
		note := ""
		if s.flag.IsCumulative() {
			note = ", and values from different sources are not merged"
		}
		c.warnf("%s (%s) is ignored: %s (%s) takes precedence%s", name, origin, name, s.origin(), note)
	}

	if inFile := c.file[name]; !s.includes(inFile.values) {
		overridden(inFile.location)
	}
	if s.source != fromCommandLine {
		return
	}

	// A shell has KEYWARD_DATA in order to call an installation, so --data is no surprise there.
	if variable := variableOf(s.flag.Value); variable != dataVariable && env.Getenv(variable) != "" {
		value := *s.flag.Value
		value.Target = reflect.New(s.flag.Target.Type()).Elem()
		if !parseAll(&value, []string{env.Getenv(variable)}) || !s.includes(flagValues(value.Target)) {
			overridden(variable)
		}
	}

	takesOneValue := !s.flag.IsCumulative() && !s.flag.IsBool()
	if takesOneValue && len(slices.Compact(typedValues(env.Args, name))) > 1 {
		c.warnf("--%s is specified more than once: only the last value is used", name)
	}
}

// includes reports whether all values are in effect.
func (s setting) includes(values []string) bool {
	for _, value := range values {
		same := func(own string) bool { return own == value || s.isPath() && samePath(own, value) }
		if !slices.ContainsFunc(s.values, same) {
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

// typedValues returns every value of a flag on the command line. The parser keeps only the last.
func typedValues(args []string, name string) (values []string) {
	for i, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			values = append(values, value)
		} else if arg == "--"+name && i+1 < len(args) {
			values = append(values, args[i+1])
		}
	}
	return values
}

// unfilledTemplate matches the placeholders of shells, Kubernetes, Helm, Jinja, ERB and examples.
var unfilledTemplate = regexp.MustCompile(
	`\$[{(]|\$[A-Z_]{3,}\b|\{\{|<%|<[\w -]+>|%[A-Z_]{4,}%|@[A-Z_]{3,}@|__[A-Z_]+__|(?i:\b(change|replace)[-_]?me\b)`)

// checkValue warns about a value that the operator probably did not intend.
func (c *configuration) checkValue(s setting) {
	switch {
	case s.source == fromDefault:
	case len(s.values) == 0:
		c.warnf("%s (%s) is empty", s.flag.Name, s.origin())
	case slices.ContainsFunc(s.values, unfilledTemplate.MatchString), slices.Contains(s.values, s.flag.PlaceHolder):
		c.warnf("%s (%s) looks like an unfilled template: keyward uses the value literally", s.flag.Name, s.origin())
	}
}

// checkVariable warns about an empty variable, and about a guessed one such as KEYWARD_LISTEN.
func (c *configuration) checkVariable(s setting) {
	if s.source != fromDefault {
		return
	}
	if variable := variableOf(s.flag.Value); variable != "" {
		c.checkEmptyVariable(variable)
		return
	}

	guessed := strings.ToUpper(strings.ReplaceAll("keyward-"+s.flag.Name, "-", "_"))
	isGuessed := func(entry string) bool { return strings.HasPrefix(entry, guessed+"=") }
	if guessed != dataVariable && slices.ContainsFunc(os.Environ(), isGuessed) {
		c.warnf("%s is ignored: use --%s", guessed, s.flag.Name)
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

	typed := c.seals(fromCommandLine)
	inFile := c.seals(fromFile)
	if len(typed) > 0 && len(inFile) > 0 {
		c.warnf("both --%s and %s (%s) specify a seal: a new installation ignores the seal in the configuration "+
			"file, and an existing installation accepts either; remove the unused setting", typed[0], inFile[0], c.file[inFile[0]].location)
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
func (c *configuration) seals(from source) (names []string) {
	for _, name := range []string{"seal", "seal-passphrase-file", "seal-key"} {
		if s := c.effective[name]; s.source == from && len(s.values) > 0 {
			names = append(names, name)
		}
	}
	return names
}
