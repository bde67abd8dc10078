//go:build long

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestReproducible builds the release again from another clone and compares the checksums.
func TestReproducible(t *testing.T) {
	ofClone := func() string {
		clone := cloneSource(t)
		must.Do(t, keywardtest.BuildRelease(clone, filepath.Join(clone, "dist/release")))
		return filepath.Join(clone, "dist/release/SHA256SUMS")
	}
	first := artefact(t, "SHA256SUMS")
	if run(t, exec.Command("git", "status", "--porcelain")) != "" { // a clone lacks uncommitted changes
		first = ofClone()
	}
	if difference := cmp.Diff(text(t, first), text(t, ofClone())); difference != "" {
		t.Errorf("the two builds differ:\n%s", difference)
	}
}

func text(t *testing.T, path string) string {
	t.Helper()
	all, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(all)
}
