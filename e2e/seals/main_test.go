//go:build long

// Package seals tests the seals of the root key: another KMS, PKCS #11 devices and TPMs, and the change and the loss of a seal.
package seals

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
