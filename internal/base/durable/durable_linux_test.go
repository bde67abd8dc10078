package durable

import (
	"testing"
)

func TestSyncDirWhereFoldersCannotBeSynced(t *testing.T) {
	const dir = "/proc/self" // as some network file systems
	if err := SyncDir(dir); err != nil {
		t.Error(err)
	}
}
