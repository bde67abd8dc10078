package checkout_test

import (
	"io/fs"
	"os"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest/checkout"
	"keyward/internal/keywardtest/must"
)

func TestSourcesOmitIgnoredFiles(t *testing.T) {
	root := t.TempDir()
	must.Do(t, os.CopyFS(root, fstest.MapFS{
		".gitignore":           {Data: must.Value(os.ReadFile("../../../.gitignore"))(t)},
		".git/HEAD":            {},
		"keyward":              {},
		"keyward-data/env":     {},
		"cmd/keyward/main.go":  {},
		"cmd/.venv/.gitignore": {Data: []byte("*\n")},
		"cmd/.venv/README.md":  {},
	}))

	var files []string
	must.Do(t, fs.WalkDir(checkout.Sources(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	}))

	if diff := cmp.Diff([]string{".gitignore", "cmd/keyward/main.go"}, files); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
