package fleet

import (
	"os"
	"path/filepath"
	"testing"
)

func TestForgedIDsMoveNoOtherDirectory(t *testing.T) {
	f := &Fleet{config: Config{Dir: t.TempDir()}}
	others := []string{filepath.Join(f.config.Dir, "trail", "AWSLogs"), f.retired("hsm-aaaaaaaaaaa.old")}
	for _, dir := range others {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"../trail", "hsm-a/../../trail", "..", "", retiredDir} {
		if err := f.retire(id); err != nil || !exists(others[0]) || !exists(others[1]) || filepath.Dir(f.folder(id)) != f.parentFolder() {
			t.Errorf("%q has the directory %s, or others have moved: %v", id, f.folder(id), err)
		}
	}
}
