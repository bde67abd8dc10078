//go:build long

// Package hsm tests clusters of HSMs as their administrators use them: addresses, backups of clusters, MFA and quorums.
package hsm

import (
	"testing"

	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}
