package main

import (
	"bytes"
	"os"
	"reflect"
	"runtime"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// The linker drops a function that nothing calls, and records the names of all others, even if
// they are inlined. A binary without these names therefore has no way to lower the cost of a hash.
func TestReleaseCannotHashQuickly(t *testing.T) {
	t.Parallel()
	t.Cleanup(keywardtest.Cleanup)
	release := must.Value(os.ReadFile(keywardtest.ReleasedBinary(t)))(t)

	for _, function := range []func(){hsmnode.UseQuickHashes, rootkey.UseQuickPassphrases} {
		name := runtime.FuncForPC(reflect.ValueOf(function).Pointer()).Name()
		if bytes.Contains(release, []byte(name)) {
			t.Errorf("a binary without build tags contains %s", name)
		}
	}
}
