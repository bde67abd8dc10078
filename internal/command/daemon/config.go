package daemon

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v4"

	"keyward/internal/base/settings"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/flagvalue"
)

// ConfigFlag has the flags with which servers read and check their configuration.
type ConfigFlag struct {
	Config configFile `help:"Read flags from this YAML file, with lines such as \"listen: 127.0.0.1:8443\". The command line and environment variables take precedence." placeholder:"FILE" setting:"unsaved"`
	Check  bool       `help:"Validate the configuration and print each setting with its source, without starting."`
	cli.JSONFlag

	Settings Configuration `kong:"-"`
}

func (f *ConfigFlag) configuration() *Configuration { return &f.Settings }

// Validate is called by the parser.
func (f *ConfigFlag) Validate() error { return f.OnlyWithCheck(f.Check) }

// configFile is the path of a YAML file whose keys are names of flags. Its errors never quote the file, which may contain a password.
type configFile string

// BeforeResolve stores the file's settings in the flags. The parser calls it after it has read the defaults and environment variables, and
// before it stores the command line's values.
func (configFile) BeforeResolve(parsed *kong.Context, given *kong.Path) error {
	first := slices.IndexFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag == given.Flag })
	if parsed.Path[first] != given {
		return nil // each repetition of the flag has the last value, which may be a pipe
	}
	path, err := cli.ReadPath(string(parsed.Value(given).Interface().(configFile)))
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	saved, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	file, err := settings.ParseFile(path, saved)
	if err != nil {
		return err
	}
	configurationOf(parsed).file = file
	effective := loadSettings(parsed, os.Getenv, file)

	flags := slices.DeleteFunc(slices.Clone(parsed.Selected().Flags), func(f *kong.Flag) bool { return f == given.Flag || isAction(f) })
	lines := map[string]int{}
	for key, value := range file.All() {
		if err := applySetting(flags, key.Value, value, effective); err != nil {
			return fmt.Errorf("%s: %w", file.Location(key), err)
		}
		if first, repeated := lines[key.Value]; repeated {
			return fmt.Errorf("%s: %s is already set in line %d", file.Location(key), key.Value, first)
		}
		lines[key.Value] = key.Line
	}
	return nil
}

// applySetting checks a setting, and stores it in its flag unless it is overridden.
func applySetting(flags []*kong.Flag, name string, node *yaml.Node, effective settings.Set) error {
	flag := cli.FlagNamed(flags, name)
	if flag == nil {
		return unknownSetting(flags, name)
	}
	if !fitsFlag(node, flag) {
		return invalidValue(flag)
	}

	texts := settings.Texts(node)
	if err := checkEmpty(flag, texts); err != nil {
		return err
	}

	value, err := parseValue(flag, texts)
	if err == nil && !effective[name].OverridesFile() {
		flag.Apply(value)
	}
	return err
}

// checkEmpty applies the command line's rule for empty values to a setting. An empty seal or
// database setting is left to Configuration.Mistake, because an existing installation must start.
func checkEmpty(flag *kong.Flag, texts []string) error {
	if guardsCreation(declareFlag(flag)) {
		return nil
	}

	for _, text := range texts {
		if flagvalue.CheckEmpty(flag.Value, text) != nil {
			return fmt.Errorf("%s is empty: specify a value, or remove the setting", flag.Name)
		}
	}
	return nil
}

// parseValue returns the value that a flag would get from texts.
func parseValue(flag *kong.Flag, texts []string) (reflect.Value, error) {
	value := *flag.Value
	value.Target = reflect.New(flag.Target.Type()).Elem()
	if !parseAll(&value, texts) {
		return reflect.Value{}, invalidValue(flag)
	}
	if err := cli.ReadValue(&value, value.Target); err != nil {
		return reflect.Value{}, fmt.Errorf("%s: %w", flag.Name, err)
	}
	return value.Target, nil
}

func invalidValue(flag *kong.Flag) error {
	return fmt.Errorf("%s needs %s", flag.Name, expectedValue(flag))
}

func unknownSetting(flags []*kong.Flag, name string) error {
	var names []string
	for _, flag := range flags {
		names = append(names, flag.Name)
	}
	if meant := usertext.Nearest(strings.TrimLeft(name, "-"), names); meant != "" {
		return fmt.Errorf("unknown setting, did you mean %q?", meant)
	}
	return errors.New("unknown setting: use the name of one of this command's flags")
}

// fitsFlag reports whether the flag can take a value of this shape.
func fitsFlag(node *yaml.Node, flag *kong.Flag) bool {
	switch {
	case !isNoText(node):
		return true
	case slices.ContainsFunc(node.Content, isNoText):
		return false
	case node.Kind == yaml.MappingNode && strings.Contains(flag.PlaceHolder, "="):
		seen := map[string]bool{}
		for pair := range slices.Chunk(node.Content, 2) {
			seen[pair[0].Value] = true
		}
		return len(seen) == len(node.Content)/2
	}
	return node.Kind == yaml.SequenceNode && flag.IsCumulative()
}

func isNoText(node *yaml.Node) bool {
	return node.Kind != yaml.ScalarNode || node.ShortTag() == "!!null"
}

// parseAll parses texts into a value, and reports whether all are valid. It drops the parser's errors, because they quote the text.
func parseAll(value *kong.Value, texts []string) bool {
	for _, text := range texts {
		if value.Enum != "" {
			if choice, _ := cli.ReadText(value, text); !value.EnumMap()[choice] {
				return false
			}
		}
		if value.Parse(kong.ScanAsType(kong.FlagValueToken, text), value.Target) != nil {
			return false
		}
	}
	return true
}

// expectedValue describes the values of a flag.
func expectedValue(flag *kong.Flag) string {
	switch {
	case flag.IsBool():
		return "true or false"
	case flag.Enum != "":
		return "one of " + strings.Join(flag.EnumSlice(), ", ")
	case strings.Contains(flag.PlaceHolder, "="):
		return "pairs of " + strings.Replace(flag.PlaceHolder, "=", ": ", 1) + ", without duplicates"
	}
	return "a valid value for " + flag.String()
}
