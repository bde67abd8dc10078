package backup

import (
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
)

func TestLargeCopiesGoToTMPDIR(t *testing.T) {
	data, other := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", other)
	for size, want := range map[int64]string{0: data, 1 << 60: other} {
		left, err := os.MkdirTemp(other, scratchPrefix)
		if err != nil {
			t.Fatal(err)
		}
		dir, release, err := directory{Dir: installation.Dir(data)}.workDir(size)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Dir(string(dir)) != want {
			t.Errorf("a copy of %d bytes is made in %s, want in %s", size, dir, want)
		}
		if _, err := os.Stat(left); err == nil {
			t.Errorf("with %d bytes, the copy of a killed backup stays", size)
		}
		if err := release(); err != nil {
			t.Error(err)
		}
	}
}
