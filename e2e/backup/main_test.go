//go:build long

// Package backup tests backup files and what returns from them: whole installations, also in another database, and single keys.
package backup

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) {
	keywardtest.HashPassphrasesQuickly()
	postgrestest.Main(m, keywardtest.Cleanup)
}
