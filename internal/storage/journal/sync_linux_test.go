package journal

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"keyward/internal/keywardtest/must"
)

func TestAppendReportsFailedSync(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 0)
	appendAll(t, j, "first")

	// Linux accepts writes to /dev/null, but fails to sync it.
	active := j.active
	file := active.file
	active.file = must.Get(os.OpenFile(os.DevNull, os.O_RDWR, 0))
	if err := j.Append([]byte("not durable")); !errors.Is(err, syscall.EINVAL) {
		t.Fatalf("got %v, want the error of the sync", err)
	}
	must.Do(t, active.file.Close())
	active.file = file

	appendAll(t, j, "second")
	expect(t, j, 0, "first", "second")
	if files := segmentFiles(t, dir); len(files) != 2 {
		t.Errorf("got the segments %v, want a new one after the failed sync", files)
	}
	must.Do(t, j.Close())
}
