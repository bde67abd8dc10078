//go:build long

// Package commands tests the command line, the start and stop of servers, the operators' API, the demo, and the tour of the manual.
package commands

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
