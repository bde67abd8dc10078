package daemon

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/settings"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
)

// Configuration records how a server's flags got their values.
type Configuration struct {
	Flags     []*kong.Flag
	file      *settings.File // nil without --config
	Effective settings.Set
	warnings  []string
}

// configurationOf returns nil unless the selected command is a server.
func configurationOf(parsed *kong.Context) *Configuration {
	command, ok := parsed.Selected().Target.Addr().Interface().(interface{ configuration() *Configuration })
	if !ok {
		return nil
	}
	return command.configuration()
}

// isAction reports whether a flag selects what the command does, rather than being a setting.
func isAction(flag *kong.Flag) bool { return flag.Name == "check" || flag.Name == "json" }

// TraceSettings finds the source of each of a server's settings, and collects warnings about them.
func TraceSettings(parsed *kong.Context, env cli.Env) {
	c := configurationOf(parsed)
	if c == nil {
		return
	}

	c.Flags = parsed.Selected().Flags
	c.Effective = loadSettings(parsed, env.Getenv, c.file)
	for _, flag := range c.Flags {
		if isAction(flag) || flag.Hidden {
			delete(c.Effective, flag.Name)
			continue
		}

		s := c.Effective[flag.Name]
		c.checkOverrides(s, flag, parsed.Args)
		c.checkValue(s, flag.PlaceHolder)
		c.checkVariable(s)
	}
	c.checkSeals(env)
}

// flagValues returns a flag's value as it would be typed, with one string for each repetition.
func flagValues(v reflect.Value) (values []string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return flagValues(v.Elem())
		}
	case reflect.Slice:
		for _, item := range v.Seq2() {
			values = append(values, flagValues(item)...)
		}
	case reflect.Map:
		for key, item := range v.Seq2() {
			values = append(values, fmt.Sprintf("%v=%v", key, item))
		}
		slices.Sort(values)
	default:
		if text := fmt.Sprint(v); text != "" && v.Interface() != DayCount(0) {
			return []string{text}
		}
	}
	return values
}

// ForBackups returns the value of backup.Settings.Flags.
func (c *Configuration) ForBackups() map[string][]string {
	saved := make(map[string][]string)
	for name, s := range c.Effective {
		if s.Source == settings.FromDefault || s.Is(settings.Unsaved) {
			continue
		}

		for _, value := range Redacted(s) {
			if path, err := filepath.Abs(value); err == nil && s.IsPath() {
				value = path
			}
			saved[name] = append(saved[name], value)
		}
	}
	return saved
}

// DayCount is a number of days, such as 30 or 30d. Its environment variable may be empty.
type DayCount int

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *DayCount) UnmarshalText(text []byte) error {
	value, err := usertext.Value(string(text))
	if err != nil || value == "" {
		return err
	}
	n, err := strconv.Atoi(strings.TrimSuffix(value, "d"))
	if err != nil || n < 1 {
		return fmt.Errorf("%q is not a number of days, such as 400", value)
	}
	*d = DayCount(n)
	return nil
}

// CommandLineSeal returns the seal that the command line specifies, if any.
func (c *Configuration) CommandLineSeal() installation.SealConfig {
	typed := func(name string) string {
		if s := c.Effective[name]; s.Source == settings.FromCommandLine && len(s.Values) > 0 {
			return s.Values[0]
		}
		return ""
	}

	return installation.SealConfig{
		SealKey:            typed("seal-key"),
		SealPassphraseFile: typed("seal-passphrase-file"),
		Seal:               typed("seal"),
	}
}
