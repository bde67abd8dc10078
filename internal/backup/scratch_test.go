package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

func TestOnlyAbandonedScratchesAreRemoved(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	inUse := must.Value(newScratch())(t)

	linked := writeFile(t, filepath.Join(t.TempDir(), "file"), "")
	must.Do(t, os.Symlink(filepath.Dir(linked), filepath.Join(tmp, scratchPrefix+"link")))

	stays := map[string]bool{
		writeFile(t, filepath.Join(tmp, scratchPrefix+"killed", "keyward.db"), ""): false,
		writeFile(t, inUse.dir().Path("keyward.db"), ""):                           true,
		writeFile(t, filepath.Join(tmp, "another program", "file"), ""):            true,
		writeFile(t, filepath.Join(tmp, scratchPrefix+"file"), ""):                 true,
		linked: true,
	}

	must.Do(t, removeScratches(tmp))
	for path, want := range stays {
		if exists(path) != want {
			t.Errorf("%s stays: %t", path, !want)
		}
	}
	must.Do(t, inUse.remove())
}

func TestCopiesDoNotFillTheDisk(t *testing.T) {
	dir := installation.Dir(t.TempDir())
	_, free := dir.Space()

	if err := requireFree(dir, int64(free)); !errors.Is(err, ErrNoRoom) {
		t.Errorf("a copy that takes all free space: %v", err)
	}
}
