//go:build long

// Package xks tests external key stores and `keyward xks-proxy`, with keys in SoftHSM2 and in keyward's own HSMs.
package xks

import (
	"testing"

	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}
