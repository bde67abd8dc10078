//go:build long

// Package keystore tests a key store and its HSMs: AWS's procedures, killed processes, failures under load, the secrecy of key
// material, and OpenTofu.
package keystore

import (
	"testing"

	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}
