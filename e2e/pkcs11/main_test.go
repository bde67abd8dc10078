//go:build long

// Package pkcs11 tests keyward's PKCS #11 library with real programs, such as nginx, OpenSSL and Java.
package pkcs11

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
