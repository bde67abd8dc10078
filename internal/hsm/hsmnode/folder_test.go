package hsmnode

import (
	"context"
	"testing"
)

// TestFolderHasOneProcess checks that a restarted HSM waits until the earlier process has released the directory.
func TestFolderHasOneProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	before, err := lockFolder(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if _, err := lockFolder(ended, dir); err == nil {
		t.Error("two processes locked the folder")
	}
	locked := make(chan error, 1)
	go func() {
		after, err := lockFolder(t.Context(), dir)
		if err == nil {
			err = after.Close()
		}
		locked <- err
	}()
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-locked; err != nil {
		t.Error(err)
	}
}
