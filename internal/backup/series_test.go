package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestBackupsInOneSecond finds names and places for two backups that begin in the same second.
func TestBackupsInOneSecond(t *testing.T) {
	dir, now := t.TempDir(), time.Date(2026, 12, 31, 23, 59, 59, 0, time.UTC)
	first, err := openUnfinished(filepath.Join(dir, "unfinished"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()
	if _, err := openUnfinished(first.Name()); err == nil {
		t.Error("two backups write the same file")
	}
	for _, want := range []string{"keyward-20261231T235959Z.kwb", "keyward-20270101T000000Z.kwb"} {
		name, err := new(Storage).freeName(t.Context(), dir, "keyward-", now)
		if err != nil || name != want {
			t.Errorf("the name %q, %v, want %q", name, err, want)
		}
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(first.Name(), filepath.Join(dir, "finished")); err != nil {
		t.Fatal(err)
	}
	second, err := openUnfinished(first.Name())
	if err != nil {
		t.Fatalf("after the first one: %v", err)
	}
	if err := second.Close(); err != nil {
		t.Error(err)
	}
}
