package kms

import (
	"testing"

	"keyward/internal/api/operation"
)

// A new cryptographic operation would otherwise fail in the first outage.
func TestGraceServesAllCryptography(t *testing.T) {
	for _, row := range new(Service).cryptography() {
		if !operation.ServedInGrace("kms:" + row.Name) {
			t.Errorf("operation.ServedInGrace lacks %s", row.Name)
		}
	}
}
