package command

import (
	"testing"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
)

// The help and the completion do not show aliases. "keyward setup" copies server settings by name,
// and would silently drop one that used an alias.
func TestCommandsAndFlagsHaveOneName(t *testing.T) {
	var check func(command *kong.Node)
	check = func(command *kong.Node) {
		if len(command.Aliases) > 0 {
			t.Errorf("%s has an alias", invocation(command))
		}
		for _, flag := range command.Flags {
			if len(flag.Aliases) > 0 {
				t.Errorf("%s --%s has an alias", invocation(command), flag.Name)
			}
		}
		for _, child := range command.Children {
			check(child)
		}
	}

	check(NewParser(cli.Env{}).Model.Node)
}
