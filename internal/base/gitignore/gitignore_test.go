package gitignore_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"keyward/internal/base/gitignore"
	"keyward/internal/keywardtest/checkout"
	"keyward/internal/keywardtest/must"
)

func TestDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		before  map[string]string
		working bool
		want    string // the files that Git would stage, after later.txt and seal.key were added
	}{
		"new":               {},
		"only own files":    {before: map[string]string{"env-1": "", "lost+found/a": ""}},
		"interrupted":       {before: map[string]string{".gitignore": "", ".seal.key.1234567890": ""}},
		"working directory": {working: true, want: ".gitignore later.txt"},
		"project": {
			before: map[string]string{"main.go": "", "sub/seal.key": "", "env-1": ""},
			want:   ".gitignore later.txt main.go sub/seal.key",
		},
		"user's rules": {
			before: map[string]string{".gitignore": "*.o\r\n*.log", "a.log": ""},
			want:   ".gitignore later.txt",
		},
		"user's exception": {
			before: map[string]string{".gitignore": "!/seal.key\n"},
			want:   ".gitignore later.txt seal.key",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			create(t, dir, c.before)
			if c.working {
				t.Chdir(dir)
			}

			must.Do(t, gitignore.Directory(dir, "seal.key", "env-[0-9]*"))
			first := rules(t, dir)
			create(t, dir, map[string]string{"later.txt": "", "seal.key": ""})
			must.Do(t, gitignore.Directory(dir, "seal.key", "env-[0-9]*"))

			if got := staged(t, dir); got != c.want {
				t.Errorf("Git would stage %q, want %q", got, c.want)
			}
			if last := rules(t, dir); last != first || !strings.HasPrefix(last, c.before[".gitignore"]) {
				t.Errorf("the rules changed from %q to %q", first, last)
			}

			must.Do(t, gitignore.Remove(dir))
			if _, err := os.Stat(filepath.Join(dir, gitignore.Name)); (err == nil) != (c.want != "") {
				t.Errorf("after Remove: %v", err)
			}
		})
	}
}

func TestFile(t *testing.T) {
	dir := t.TempDir()
	create(t, dir, map[string]string{"keys/a[1] *.key": "", "keys/a1 b.key": ""})
	secret := filepath.Join(dir, "keys/a[1] *.key")

	must.Do(t, gitignore.File(secret))
	if got := staged(t, dir); got != "keys/a1 b.key keys/a[1] *.key" {
		t.Errorf("outside a work tree: %q", got)
	}

	must.Do(t, os.Mkdir(filepath.Join(dir, ".git"), 0o700))
	must.Do(t, gitignore.File(secret))
	if got := staged(t, dir); got != "keys/.gitignore keys/a1 b.key" {
		t.Errorf("in a work tree: %q", got)
	}
}

func create(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	must.Do(t, os.CopyFS(dir, tree))
}

func rules(t *testing.T, dir string) string {
	t.Helper()
	return string(must.Value(os.ReadFile(filepath.Join(dir, gitignore.Name)))(t))
}

func staged(t *testing.T, dir string) string {
	t.Helper()
	var files []string
	must.Do(t, fs.WalkDir(checkout.Sources(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	}))
	slices.Sort(files)
	return strings.Join(files, " ")
}
