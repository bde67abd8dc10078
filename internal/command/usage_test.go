package command

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestOwnerBelowAClosedFolder asks for the owner of a file from a folder that this user cannot enter, as after sudo -u keyward in /root.
func TestOwnerBelowAClosedFolder(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	self := os.Geteuid()
	if self == 0 { // root can enter all directories
		const nobody = 65534
		if err := syscall.Seteuid(nobody); err != nil {
			t.Fatal(err)
		}
	}
	owner := otherOwner("keyward-data/env")
	if err := errors.Join(syscall.Seteuid(self), os.Chmod(dir, 0o700)); err != nil { // so that it can be removed
		t.Fatal(err)
	}
	if owner != "" {
		t.Errorf("the owner is %q", owner)
	}
}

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
	for _, command := range newParser(Env{}).Model.Leaves(true) {
		if command.Passthrough {
			continue
		}
		help, _, _ := keyward(t, commandPath(command)+" --help")
		if strings.Contains(help, "\n  --") {
			t.Errorf("the flags of %s are not in one column", commandPath(command))
		}
		for section := range strings.SplitSeq(help, ":\n") {
			if flags := strings.Count(section, "\n      --"); flags > maxFlags {
				t.Errorf("%s has %d flags under one heading: give them the tag \"group\"", commandPath(command), flags)
			}
		}
	}
}
