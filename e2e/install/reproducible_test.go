//go:build long

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestReproducible builds the release again from another clone and compares the checksums.
func TestReproducible(t *testing.T) {
	if changes := run(t, exec.Command("git", "status", "--porcelain")); changes != "" {
		t.Skipf("a clone would lack uncommitted changes:\n%s", changes)
	}
	first := artefact(t, "SHA256SUMS")
	clone := cloneSource(t)
	build(t, clone, filepath.Join(clone, "dist/release"))
	if difference := cmp.Diff(text(t, first), text(t, filepath.Join(clone, "dist/release/SHA256SUMS"))); difference != "" {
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
