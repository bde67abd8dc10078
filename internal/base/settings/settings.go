// Package settings decides which value of a flag is in effect: the command line's, the
// environment's or the configuration file's. Servers, setup and the doctor all use it.
//
// Loading tolerates unknown names and invalid values, so that a typo does not lock the operator
// out of a running service. A server rejects them when it starts, or with --check.
package settings

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
)

// Source is where a value comes from. The names are part of the JSON output.
type Source string

// The sources, in order of precedence.
const (
	FromCommandLine Source = "command line"
	FromEnvironment Source = "environment"
	FromFile        Source = "file"
	FromDefault     Source = "default"
)

// Setting is the value of a flag in one source.
type Setting struct {
	Flag
	Values   []string // as they would be typed; they may contain a password
	Source   Source
	Location string // FILE:LINE, or the name of the variable

	Overridden []Setting // from the sources with lower precedence
}

// Origin describes the source for messages.
func (s Setting) Origin() string { return cmp.Or(s.Location, string(s.Source)) }

// OverridesFile reports whether a value in the configuration file would have no effect.
func (s Setting) OverridesFile() bool {
	return s.Source == FromCommandLine || s.Source == FromEnvironment
}

// From returns the setting as a source specifies it, even if it is overridden.
func (s Setting) From(source Source) Setting {
	for _, candidate := range append([]Setting{s}, s.Overridden...) {
		if candidate.Source == source {
			return candidate
		}
	}
	return Setting{}
}

// Set contains the effective setting of each of a command's flags, by name.
type Set map[string]Setting

// Load returns the effective settings. file may be nil.
func (f Flags) Load(args []string, environment map[string]string, file *File) Set {
	set := make(Set)
	for name, flag := range f {
		set[name] = flag.load(args, environment[flag.Variable], file)
	}
	return set
}

func (f Flag) load(args []string, variable string, file *File) Setting {
	var found []Setting
	add := func(source Source, location string, texts ...string) {
		found = append(found, Setting{Flag: f, Values: f.Normalize(texts), Source: source, Location: location})
	}

	if typed := Typed(args, f.Name); typed != nil {
		add(FromCommandLine, "", typed...)
	}
	if variable != "" {
		add(FromEnvironment, f.Variable, variable)
	}
	if key, value := file.find(f.Name); key != nil {
		add(FromFile, file.Location(key), Texts(value)...)
	}

	if found == nil {
		return Setting{Flag: f, Values: f.Default, Source: FromDefault}
	}
	effective := found[0]
	effective.Overridden = found[1:]
	return effective
}

// Values returns the values of a flag, or nil if no source specifies it.
func (s Set) Values(name string) []string {
	if s[name].Source == FromDefault {
		return nil
	}
	return s[name].Values
}

// Value is like Values, for a flag that takes a single value.
func (s Set) Value(name string) string {
	values := s.Values(name)
	if len(values) == 0 {
		return ""
	}
	return strings.TrimSpace(values[len(values)-1])
}

// Bool reports whether a boolean flag is on.
func (s Set) Bool(name string) bool { return s.Value(name) == "true" }

// Sorted returns all settings in the order of their names.
func (s Set) Sorted() []Setting {
	return slices.SortedFunc(maps.Values(s), func(a, b Setting) int { return cmp.Compare(a.Name, b.Name) })
}

// With returns the settings that have a value and any of the properties.
func (s Set) With(properties ...Property) []Setting {
	return slices.DeleteFunc(s.Sorted(), func(setting Setting) bool {
		return len(setting.Values) == 0 || !setting.Is(properties...)
	})
}

// Typed returns every value of a flag in a command line that has no positional arguments after its
// flags. A flag without a value yields "true", and its negation "false".
func Typed(args []string, name string) (values []string) {
	for i, arg := range args {
		flag, value, inline := strings.Cut(arg, "=")
		switch {
		case usertext.Option(arg) == "--no-"+name:
			values = append(values, "false")
		case usertext.Option(flag) != "--"+name:
		case inline:
			values = append(values, value)
		case i+1 < len(args) && !strings.HasPrefix(usertext.Option(args[i+1]), "--"):
			values = append(values, args[i+1])
		default:
			values = append(values, "true")
		}
	}
	return values
}
