package backup

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/settings"
)

// Settings are the flags that the server was running with during a backup. They contain neither
// secrets nor the database URL. They are part of the file's record, where earlier releases ignore
// them.
type Settings struct {
	Command string `json:"command"` // "up" or "serve"
	// Flags maps the name of each flag that was set to its values. Paths are absolute.
	Flags map[string][]string `json:"flags"`
}

var flagName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// Portable returns the settings that also apply to a restored installation. The restore chooses
// the data directory and the seal, and a seed file could undo changes that the backup contains.
// s may be nil.
func (s *Settings) Portable(schema settings.Schema) *Settings {
	if s == nil {
		return nil
	}

	declared := schema("up")
	maps.Copy(declared, schema("serve"))

	flags := make(map[string][]string)
	for name, values := range s.Flags {
		local := declared[name].Is(settings.Unsaved, settings.Unportable, settings.PerHost)

		// A compromised server may have saved anything, including names that are YAML syntax.
		if flagName.MatchString(name) && !local {
			flags[name] = slices.Clone(values)
		}
	}
	return &Settings{Command: s.Command, Flags: flags}
}

// YAML returns the settings as a file for --config, one per line.
func (s *Settings) YAML() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		var quoted []string
		for _, value := range s.Flags[name] {
			quoted = append(quoted, strconv.Quote(value)) // YAML has all of Go's escape sequences
		}

		value := strings.Join(quoted, ", ")
		if len(quoted) != 1 {
			value = "[" + value + "]"
		}
		_, _ = fmt.Fprintf(&text, "%s: %s\n", name, value)
	}
	return text.String()
}
