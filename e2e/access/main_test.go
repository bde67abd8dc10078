//go:build long

// Package access tests who may call: users, roles and their policies, and the source addresses of callers behind a load balancer.
package access

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
