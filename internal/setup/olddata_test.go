package setup

import (
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

func TestOldDataIsKept(t *testing.T) {
	for name, move := range map[string]func(h *host, names []string) (string, error){
		"directory": (*host).moveData,
		"mount point": func(h *host, names []string) (string, error) {
			return moveInside(string(h.data), names)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost()
			h.data = installation.Dir(filepath.Join(t.TempDir(), "keyward"))
			must.Do(t, os.Mkdir(string(h.data), 0o700))
			must.Do(t, os.WriteFile(h.data.Path("keyward.db"), []byte("keys"), 0o600))

			kept := must.Value(move(h, must.Value(h.oldEntries())(t)))(t)

			wantFile(t, filepath.Join(kept, "keyward.db"), "keys")
			if left := must.Value(h.oldEntries())(t); len(left) > 0 {
				t.Errorf("the data directory still contains %v", left)
			}
		})
	}
}
