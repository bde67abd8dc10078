package life

import (
	"slices"

	"keyward/internal/services/kms/keys"
)

// Supplement gives k, a key in one backup, key material from another backup of that key. It reports
// whether k needed it. k's own copy counts as missing if it is corrupted.
func Supplement(k, from *keys.Key, material *keys.MaterialRecord, corrupted []string) bool {
	isRepair := material.Present() && slices.Contains(corrupted, material.ID)
	if !isSameKey(k, from) || !isRepair && !LacksMaterial(k, material) {
		return false
	}

	addMaterial(k, from, material)
	return true
}
