//go:build long

package journal

import (
	"os"
	"testing"

	"keyward/internal/base/durable/disktest"
)

// TestUnsyncedRecordsBecomeDurable kills the process between write and sync, starts it again, and cuts the power.
func TestUnsyncedRecordsBecomeDurable(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 0)
	appendAll(t, j, "first")
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	file := segmentFiles(t, dir)[0]
	synced, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	writeAt(t, file, appendFrame(nil, j.End(), []byte("never synced")), int64(j.End()%SegmentSize))

	j = open(t, dir, 0)
	expect(t, j, 0, "first", "never synced")
	appendAll(t, j, "built on it")
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if disktest.Unsynced(t, file) {
		if err := os.WriteFile(file, synced, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	j = open(t, dir, 0)
	expect(t, j, 0, "first", "never synced", "built on it")
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}
