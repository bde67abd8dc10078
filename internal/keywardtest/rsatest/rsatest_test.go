package rsatest

import "testing"

func TestKeysAreValidAndDiffer(t *testing.T) {
	seen := map[string]bool{}
	for n := range 12 {
		key := Key(2048)
		if err := key.Validate(); err != nil || key.N.BitLen() != 2048 || seen[key.N.String()] {
			t.Errorf("key %d has %d bits, %v; seen before: %t", n, key.N.BitLen(), err, seen[key.N.String()])
		}
		seen[key.N.String()] = true
	}
}
