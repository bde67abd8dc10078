package durable

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestNewNamesAreSynced(t *testing.T) {
	original := syncDirectory
	t.Cleanup(func() { syncDirectory = original })

	operations := map[string]func(path string) error{
		"WriteFile": func(path string) error { return WriteFile(path, []byte("data")) },
		"Update":    func(path string) error { return Update(path, []byte("data")) },
		"Mkdir":     Mkdir,
	}
	for name, create := range operations {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "new")

			// Only a sync of the parent directory that already contains the new name counts.
			syncDirectory = func(d *os.File) error {
				if _, err := os.Stat(path); err == nil && d.Name() == dir {
					return syscall.EIO
				}
				return original(d)
			}

			if err := create(path); !errors.Is(err, syscall.EIO) {
				t.Errorf("got %v, want the error of the directory sync", err)
			}
		})
	}
}
