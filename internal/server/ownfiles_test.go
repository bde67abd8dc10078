package server

import (
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest/must"
)

// TestUsersFilesSurvive starts in a project's directory, beside what interrupted work has left there.
func TestUsersFilesSurvive(t *testing.T) {
	config := testConfig(t)
	survives := map[string]bool{
		"scratch/notes.txt": true, "scratch/ABCDEFGHIJKLMNOPQRSTUVWXYZ": false,
		"backup/project.tar": true, "backup/keyward.db": false, "backup/events.db-wal": false,
	}
	for name := range survives {
		path := filepath.Join(config.Data, name)
		must.Do(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.Do(t, os.WriteFile(path, []byte("text"), 0o600))
	}

	must.Do(t, must.Get(open(t.Context(), config)).close())

	for name, want := range survives {
		if _, err := os.Stat(filepath.Join(config.Data, name)); (err == nil) != want {
			t.Errorf("%s: %v, but it should exist: %t", name, err, want)
		}
	}
}
