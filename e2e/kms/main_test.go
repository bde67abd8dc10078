//go:build long

// Package kms tests KMS keys from outside, with the AWS SDK, the AWS CLI and openssl: their operations, states, imported material,
// events and deletion.
package kms

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }
