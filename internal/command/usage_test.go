package command

import (
	"strings"
	"testing"
)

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
	for _, command := range NewParser(Env{}).Model.Leaves(true) {
		if command.Passthrough {
			continue
		}
		help, _, _ := keyward(t, CommandPath(command)+" --help")
		if strings.Contains(help, "\n  --") {
			t.Errorf("the flags of %s are not in one column", CommandPath(command))
		}
		for section := range strings.SplitSeq(help, ":\n") {
			if flags := strings.Count(section, "\n      --"); flags > maxFlags {
				t.Errorf("%s has %d flags under one heading: give them the tag \"group\"", CommandPath(command), flags)
			}
		}
	}
}
