//go:build long

package fleet

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestOnlyDamageEndsTheWait checks which failures let a cluster choose among its copies without a directory, also between two attempts.
func TestOnlyDamageEndsTheWait(t *testing.T) {
	w := newInstallation(t)
	path := t.TempDir()
	w.must(os.WriteFile(filepath.Join(path, "device.sealed"), []byte("damaged"), 0o600))
	for _, test := range []struct {
		name     string
		program  []string
		attempts int
	}{
		{"damage", w.fleet.config.Executable, 1},
		{"a crash", []string{"false"}, maxCrashes},
	} {
		f := &Fleet{ctx: t.Context(), config: w.fleet.config}
		f.config.Dir, f.config.Executable = t.TempDir(), test.program
		s, d := newSweeper(f), newSwept()
		for attempt := 1; attempt <= test.attempts; attempt++ {
			for _, d.next = range []time.Time{{}, time.Now().Add(time.Hour)} {
				if released, read := s.deposit("hsm-aaaaaaaaaaa", path, d); released || read != (attempt == test.attempts) {
					t.Errorf("%s, attempt %d: released %t, read %t: %s", test.name, attempt, released, read, d.problem)
				}
			}
		}
	}
}
