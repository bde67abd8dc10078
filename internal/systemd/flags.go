package systemd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"keyward/internal/base/usertext"
)

// flagVariables are the environment variables of the flags that locate an installation.
var flagVariables = map[string]string{
	"data":         "KEYWARD_DATA",
	"database":     "KEYWARD_DATABASE",
	"endpoint-dir": "KEYWARD_ENDPOINT_DIR",
	"hsms":         "KEYWARD_HSMS",
}

// Values returns the values of a flag from the first source that sets it: the command line, the
// environment or the configuration file.
func (u *Unit) Values(name string) []string {
	if values := FlagValues(u.Args, name); values != nil {
		return values
	}
	if value := u.Environment[flagVariables[name]]; value != "" {
		return []string{value}
	}
	return u.settings[name]
}

// Flag returns the effective value of a flag, or "" if it is not set.
func (u *Unit) Flag(name string) string {
	values := u.Values(name)
	if len(values) == 0 {
		return ""
	}
	return strings.TrimSpace(values[len(values)-1])
}

// Bool reports whether a boolean flag is on.
func (u *Unit) Bool(name string) bool { return IsTrue(u.Flag(name)) }

// IsTrue reports whether a value turns a boolean flag on.
func IsTrue(value string) bool {
	return slices.Contains([]string{"true", "yes", "1"}, strings.ToLower(value))
}

// Overrides reports whether a flag is set with precedence over the configuration file.
func (u *Unit) Overrides(name string) bool {
	return FlagValues(u.Args, name) != nil || u.Environment[flagVariables[name]] != ""
}

// FlagValues returns the values of a flag in a command line that has no positional arguments after
// its flags. A flag without a value yields "true".
func FlagValues(args []string, name string) (values []string) {
	for i, arg := range args {
		flag, value, inline := strings.Cut(usertext.Option(arg), "=")
		switch {
		case flag != "--"+name:
		case inline:
			values = append(values, value)
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "--"):
			values = append(values, args[i+1])
		default:
			values = append(values, "true")
		}
	}
	return values
}

func (u *Unit) readConfig() error {
	if u.Flag("config") == "" {
		return nil
	}
	path := filepath.Join("/", u.Flag("config")) // services run in the root directory
	u.Files = append(u.Files, path)

	saved, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	config, err := ParseConfig(saved)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	u.settings = map[string][]string{}
	for pair := range slices.Chunk(config.Content, 2) {
		u.settings[pair[0].Value] = Scalars(pair[1])
	}
	return nil
}

// ParseConfig returns the settings of a --config file as one YAML mapping, with their comments.
// Errors do not quote the file, which may contain a password.
func ParseConfig(saved []byte) (*yaml.Node, error) {
	text, err := usertext.Decode(saved)
	if err != nil {
		return nil, err
	}

	config := &yaml.Node{Kind: yaml.MappingNode}
	decoder := yaml.NewDecoder(strings.NewReader(usertext.Plain(string(text))))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return config, nil
		}
		if err != nil || !slices.Contains([]string{"!!map", "!!null"}, document.Content[0].ShortTag()) {
			return nil, errors.New("invalid YAML settings; to locate the error: keyward up --check --config FILE")
		}

		config.HeadComment = strings.TrimSpace(config.HeadComment + "\n" + document.HeadComment)
		config.FootComment = strings.TrimSpace(config.FootComment + "\n" + document.FootComment)
		config.Content = append(config.Content, document.Content[0].Content...)
	}
}

// Scalars returns the text of a YAML scalar, or the texts of the scalars in a collection.
func Scalars(node *yaml.Node) (texts []string) {
	if node.Kind == yaml.ScalarNode {
		return []string{node.Value}
	}
	for _, item := range node.Content {
		texts = append(texts, Scalars(item)...)
	}
	return texts
}
