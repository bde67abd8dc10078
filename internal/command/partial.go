package command

import (
	"reflect"
	"strings"

	"github.com/alecthomas/kong"
)

// onlyCommandOf returns an option that leaves out the top-level commands that args do not name.
// Building all of them takes about as long as the rest of a process's startup.
func onlyCommandOf(args []string) []kong.Option {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return nil
	}
	named := strings.ReplaceAll(args[0], "-", "")

	var others []string
	found := false
	for field := range reflect.TypeFor[commands]().Fields() {
		if _, isCommand := field.Tag.Lookup("cmd"); !isCommand {
			continue
		}

		if strings.ToLower(field.Name) == named && field.Name != "Propose" { // which completes all commands
			found = true
		} else {
			others = append(others, field.Name)
		}
	}

	if !found {
		return nil
	}
	return []kong.Option{kong.IgnoreFields(`^commands\.(` + strings.Join(others, "|") + `)$`)}
}
