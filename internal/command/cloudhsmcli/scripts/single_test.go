//go:build long

package scripts_test

import (
	"testing"

	"keyward/internal/hsm/hsmtest"
)

// TestSingleCommands starts the command line about 60 times, with every way to configure it and most mistakes.
func TestSingleCommands(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	run(t, cluster, "single")
}
