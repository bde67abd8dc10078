package command

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
)

// source is where the value of a setting comes from. The values are part of the JSON output.
type source string

const (
	fromDefault     source = "default"
	fromFile        source = "file"
	fromEnvironment source = "environment"
	fromCommandLine source = "command line"
)

// setting is the effective value of one of a server's flags.
type setting struct {
	flag     *kong.Flag
	values   []string // as they would be typed; they may contain a password
	source   source
	location string // FILE:LINE, or the name of the variable
}

// origin describes the source for messages.
func (s setting) origin() string {
	if s.location != "" {
		return s.location
	}
	return string(s.source)
}

func (s setting) isPath() bool { return s.flag.PlaceHolder == "FILE" || s.flag.PlaceHolder == "DIR" }

// configuration records how a server's flags got their values.
type configuration struct {
	text      []byte             // the content of --config
	file      map[string]setting // all settings of --config, even overridden ones
	effective map[string]setting
	warnings  []string
}

// configurationOf returns nil unless the selected command is a server.
func configurationOf(parsed *kong.Context) *configuration {
	command, ok := parsed.Selected().Target.Addr().Interface().(interface{ configuration() *configuration })
	if !ok {
		return nil
	}
	return command.configuration()
}

// isAction reports whether a flag selects what the command does, rather than being a setting.
func isAction(flag *kong.Flag) bool { return flag.Name == "check" || flag.Name == "json" }

// traceSettings finds the source of each of a server's settings, and collects warnings about them.
func traceSettings(parsed *kong.Context, env Env) {
	c := configurationOf(parsed)
	if c == nil {
		return
	}

	c.effective = make(map[string]setting)
	for _, flag := range parsed.Selected().Flags {
		if isAction(flag) || flag.Hidden {
			continue
		}

		s := c.trace(flag, isTyped(parsed, flag), env)
		c.effective[flag.Name] = s
		c.checkOverrides(s, env)
		c.checkValue(s)
		c.checkVariable(s)
	}
	c.checkSeals(env)
}

func (c *configuration) trace(flag *kong.Flag, typed bool, env Env) setting {
	s := setting{flag: flag, values: flagValues(flag.Target), source: fromDefault}
	variable := variableOf(flag.Value)

	// The parser does not read KEYWARD_DATA, which also replaces an empty --data.
	if variable == dataVariable && len(s.values) == 0 && env.Getenv(variable) != "" {
		if typed {
			c.warnf("data (%s) is empty", fromCommandLine)
		}
		s.values = []string{env.Getenv(variable)}
		typed = false
	}

	inFile, ok := c.file[flag.Name]
	switch {
	case typed:
		s.source = fromCommandLine
	case env.Getenv(variable) != "":
		s.source = fromEnvironment
		s.location = variable
	case ok:
		s.source = fromFile
		s.location = inFile.location
	}
	return s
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
		if text := fmt.Sprint(v); text != "" && v.Interface() != dayCount(0) {
			return []string{text}
		}
	}
	return values
}

// forBackups returns the value of backup.Settings.Flags.
func (c *configuration) forBackups() map[string][]string {
	saved := make(map[string][]string)
	for name, s := range c.effective {
		if s.source == fromDefault || slices.Contains(backup.Unsaved, name) {
			continue
		}

		for _, value := range s.redacted() {
			if path, err := filepath.Abs(value); err == nil && s.isPath() {
				value = path
			}
			saved[name] = append(saved[name], value)
		}
	}
	return saved
}
