package cli

import (
	"fmt"
	"slices"

	"keyward/internal/base/terminal"
)

// StartRehearsal returns the command that starts a test installation in a new directory, beside
// any running installation.
func StartRehearsal(flags ...string) string {
	dir := "rehearsal"
	for n := 2; Exists(dir); n++ {
		dir = fmt.Sprint("rehearsal-", n)
	}

	words := []string{"keyward", "up", "--dev", "--data", dir, "--listen", "127.0.0.1:0"}
	return terminal.Command(slices.Concat(words, flags)...)
}
