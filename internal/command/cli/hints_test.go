package cli

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// TestOwnerBelowAClosedFolder asks for the owner of a file from a folder that this user cannot enter, as after sudo -u keyward in /root.
func TestOwnerBelowAClosedFolder(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	self := os.Geteuid()
	if self == 0 { // root can enter all directories
		const nobody = 65534
		if err := syscall.Seteuid(nobody); err != nil {
			t.Fatal(err)
		}
	}
	owner := OtherOwner("keyward-data/env")
	if err := errors.Join(syscall.Seteuid(self), os.Chmod(dir, 0o700)); err != nil { // so that it can be removed
		t.Fatal(err)
	}
	if owner != "" {
		t.Errorf("the owner is %q", owner)
	}
}
