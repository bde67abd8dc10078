package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v4"

	"keyward/internal/base/usertext"
)

// configFlag has the flags with which servers read and check their configuration.
type configFlag struct {
	Config configFile `help:"Read flags from this YAML file, with lines such as \"listen: 127.0.0.1:8443\". The command line and environment variables take precedence." placeholder:"FILE"`
	Check  bool       `help:"Validate the configuration and print each setting with its source, without starting."`
	jsonFlag

	settings configuration
}

func (f *configFlag) configuration() *configuration { return &f.settings }

// Validate is called by the parser.
func (f *configFlag) Validate() error { return f.onlyWithCheck(f.Check) }

// configFile is the path of a YAML file whose keys are names of flags. Its errors never quote the file, which may contain a password.
type configFile string

// BeforeResolve stores the file's settings in the flags. The parser calls it after it has read the defaults and environment variables, and
// before it stores the command line's values.
func (configFile) BeforeResolve(parsed *kong.Context, given *kong.Path) error {
	first := slices.IndexFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag == given.Flag })
	if parsed.Path[first] != given {
		return nil // each repetition of the flag has the last value, which may be a pipe
	}
	path, err := readPath(string(parsed.Value(given).Interface().(configFile)))
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	saved, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	settings, err := readSettings(path, saved)
	if err != nil {
		return err
	}
	flags := slices.DeleteFunc(slices.Clone(parsed.Selected().Flags), func(f *kong.Flag) bool { return f == given.Flag || isAction(f) })
	file := make(map[string]setting)
	configurationOf(parsed).file = file
	configurationOf(parsed).text = saved
	lines := map[string]int{}
	for pair := range slices.Chunk(settings, 2) {
		key, value := pair[0], pair[1]
		values, err := applySetting(flags, key.Value, value)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", path, key.Line, err)
		}
		if first, repeated := lines[key.Value]; repeated {
			return fmt.Errorf("%s:%d: %s is already set in line %d", path, key.Line, key.Value, first)
		}
		lines[key.Value] = key.Line
		file[key.Value] = setting{values: values, source: fromFile, location: fmt.Sprintf("%s:%d", path, key.Line)}
	}
	return nil
}

// readSettings returns the keys and values in a file, alternately.
func readSettings(path string, saved []byte) ([]*yaml.Node, error) {
	text, err := usertext.Decode(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var settings []*yaml.Node
	for documents := yaml.NewDecoder(strings.NewReader(usertext.Plain(string(text)))); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return settings, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: invalid YAML: indent with spaces, "+
				"and quote values that contain special characters", path, lineOf(err))
		}
		root := document.Content[0]
		if root.Kind != yaml.MappingNode && !isNull(root) {
			return nil, fmt.Errorf("%s:%d: write each setting as NAME: VALUE", path, root.Line)
		}
		settings = append(settings, root.Content...)
	}
}

// lineOf returns the line of an error of the YAML parser.
func lineOf(err error) int {
	if at, ok := errors.AsType[*yaml.LoadError](err); ok {
		return max(at.Mark.Line, at.ContextMark.Line, 1)
	}
	return 1
}

func isNull(node *yaml.Node) bool { return node.ShortTag() == "!!null" }

// applySetting checks a setting, and stores it in its flag unless the flag's environment variable is set.
// It returns the normalized values.
func applySetting(flags []*kong.Flag, name string, node *yaml.Node) ([]string, error) {
	flag := flagNamed(flags, name)
	if flag == nil {
		return nil, unknownSetting(flags, name)
	}
	value := *flag.Value
	value.Target = reflect.New(flag.Target.Type()).Elem()
	texts, ok := flagTexts(node, flag)
	if !ok || !parseAll(&value, texts) {
		return nil, fmt.Errorf("%s needs %s", name, expectedValue(flag))
	}
	if err := readValue(&value); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if os.Getenv(variableOf(flag.Value)) == "" {
		flag.Apply(value.Target)
	}
	return flagValues(value.Target), nil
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

// flagTexts returns a setting's value as it would be typed, with a text for each repetition of the flag. It ignores the types of YAML, in which
// the account 012345678901 is a number. ok is false if the flag cannot take a value of this shape.
func flagTexts(node *yaml.Node, flag *kong.Flag) (texts []string, ok bool) {
	switch {
	case !isNoText(node):
		return []string{node.Value}, true
	case slices.ContainsFunc(node.Content, isNoText):
		return nil, false
	case node.Kind == yaml.MappingNode && strings.Contains(flag.PlaceHolder, "="):
		seen := map[string]bool{}
		for pair := range slices.Chunk(node.Content, 2) {
			seen[pair[0].Value] = true
			texts = append(texts, pair[0].Value+"="+pair[1].Value)
		}
		return texts, len(seen) == len(texts)
	}
	for _, item := range node.Content {
		texts = append(texts, item.Value)
	}
	return texts, node.Kind == yaml.SequenceNode && flag.IsCumulative()
}

func isNoText(node *yaml.Node) bool { return node.Kind != yaml.ScalarNode || isNull(node) }

// parseAll parses texts into a value, and reports whether all are valid. It drops the parser's errors, because they quote the text.
func parseAll(value *kong.Value, texts []string) bool {
	for _, text := range texts {
		if value.Enum != "" && !value.EnumMap()[text] {
			return false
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
