package command

import (
	"strings"
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
)

var keyward = commandtest.Runner(Run)

func TestHintsAtAdmin(t *testing.T) {
	for line, want := range map[string]string{
		"backup":          "keyward admin backup",
		"backup --help":   "keyward admin backup",
		"restore a.kwb":   "keyward admin restore",
		"seal add":        "keyward admin seal add",
		"nonsense":        "keyward --help",
		"up --seed a --b": "keyward up --help",
	} {
		if _, stderr, status := keyward(t, line); status != 2 || !strings.HasSuffix(stderr, "hint: "+want+"\n") {
			t.Errorf("%s gives status %d and %s", line, status, stderr)
		}
	}
}

func TestLongHelpsHaveHeadings(t *testing.T) {
	const maxFlags = 12 // under one heading
	for _, command := range NewParser(cli.Env{}).Model.Leaves(true) {
		if command.Passthrough {
			continue
		}
		help, _, _ := keyward(t, cli.CommandPath(command)+" --help")
		if strings.Contains(help, "\n  --") {
			t.Errorf("the flags of %s are not in one column", cli.CommandPath(command))
		}
		for section := range strings.SplitSeq(help, ":\n") {
			if flags := strings.Count(section, "\n      --"); flags > maxFlags {
				t.Errorf("%s has %d flags under one heading: give them the tag \"group\"", cli.CommandPath(command), flags)
			}
		}
	}
}
