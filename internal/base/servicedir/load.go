package servicedir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// startedAsRoot stays true while a command acts as the service's user.
var startedAsRoot = os.Geteuid() == 0

// LoadCommand returns the shell command that loads an env file. builtin is "source" or ".", and is
// used unless it would let a server's user run commands in the operator's shell.
func LoadCommand(builtin, path string) string {
	if !serverCanWrite(path) {
		return terminal.Command(builtin, path)
	}

	program, err := os.Executable() // it may not be in PATH
	if err != nil {
		program = "keyward"
	}
	return `eval "$(` + terminal.Command(program, "admin", "env", path) + `)"`
}

func serverCanWrite(path string) bool {
	if _, owned := Owner(path); owned || startedAsRoot && ownerOf(path) > 0 {
		return true
	}

	// The service itself suggests commands, too.
	return slices.ContainsFunc(packaged, func(dir string) bool {
		return isPackaged(dir) && strings.HasPrefix(filepath.Clean(path), dir+"/")
	})
}
