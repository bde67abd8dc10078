package setup

import (
	"path/filepath"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

func TestEnsureKeyCopy(t *testing.T) {
	h := newHost()
	path := filepath.Join(t.TempDir(), "retired.key")
	ensure := func(key string) error {
		return h.ensureKeyCopy(h.service.Account, path, secret.New([]byte(key)))
	}

	must.Do(t, ensure("the old key"), ensure("the old key"))
	if ensure("another key") == nil {
		t.Error("a file with different content counts as a copy")
	}
	wantFile(t, path, "the old key")
}
