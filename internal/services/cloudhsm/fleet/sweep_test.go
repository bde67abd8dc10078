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

func TestDirectoryWaitsForItsLog(t *testing.T) {
	w := newInstallation(t)
	f := &Fleet{ctx: t.Context(), config: w.fleet.config}
	f.config.Dir = t.TempDir()

	// The directory's keys are safe, but its log cannot be read without the HSM's other files.
	path := f.retired("hsm-aaaaaaaaaaa.random")
	w.must(os.MkdirAll(filepath.Join(path, "audit"), 0o700))
	s := newSweeper(f)
	s.known = map[string]*swept{path: newSwept()}
	s.known[path].released = true

	s.sweep()
	if strays, _ := f.Strays(t.Context()); !exists(path) || len(strays) != 1 {
		t.Fatalf("the directory exists: %t, and these are reported: %v", exists(path), strays)
	}

	w.must(os.Remove(filepath.Join(path, "audit")))
	s.known[path].log.next = time.Time{}
	if s.sweep(); exists(path) {
		t.Error("a directory without a log stays")
	}
}
