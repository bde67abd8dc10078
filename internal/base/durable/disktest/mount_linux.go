package disktest

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// Mount mounts an empty file system of the given size in bytes on a directory until the test ends. It skips the test without root.
func Mount(t testing.TB, dir string, size int) {
	t.Helper()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		t.Skipf("mounting a small file system needs root: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
}
