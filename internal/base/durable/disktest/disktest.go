// Package disktest has small disks for tests, and fills them.
package disktest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"keyward/internal/keywardtest/must"
)

// Fill uses all free space of the file system of a directory, until release is called.
// A further call also uses the space that has become free since.
func Fill(t testing.TB, dir string) (release func()) {
	t.Helper()
	path := filepath.Join(dir, ".filler")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must.Do(t, err)
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	_ = f.Close() // may fail: the disk is full
	return func() {
		must.Do(t, os.Remove(path))
	}
}
