//go:build long

// Package e2e tests complete installations from outside: with the AWS CLI, the AWS SDK, openssl, cloudhsm-cli and signals to
// processes.
package e2e

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
