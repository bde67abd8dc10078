package installation

import (
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"keyward/internal/base/rootkey"
)

// TestSealsOfManyOperators adds seals to one directory at the same time. None may get lost.
func TestSealsOfManyOperators(t *testing.T) {
	dir := t.TempDir()
	if _, err := rootkey.Create(filepath.Join(dir, "root.key"), rootkey.KeyFile(filepath.Join(dir, "seal.key"))); err != nil {
		t.Fatal(err)
	}
	c := Config{Data: dir}
	const operators = 20
	var running sync.WaitGroup
	for n := range operators {
		running.Go(func() {
			err := ChangeSeals(t.Context(), c, func(s *rootkey.Seals) error {
				_, _, err := s.Add(rootkey.KeyFile(filepath.Join(dir, strconv.Itoa(n))))
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	for n := range operators {
		c.SealKey = filepath.Join(dir, strconv.Itoa(n))
		seals, err := ReadSeals(t.Context(), c)
		if err != nil {
			t.Fatalf("with seal %d: %v", n, err)
		}
		if all := seals.List(); len(all) != 1+operators {
			t.Errorf("with seal %d: %v", n, all)
		}
	}
}
