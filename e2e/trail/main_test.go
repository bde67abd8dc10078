//go:build long

// Package trail tests the audit trail: one event for each call, also after a crash or on a full disk, and the digests that sign the events.
package trail

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
