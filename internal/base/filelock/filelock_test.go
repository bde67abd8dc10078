package filelock

import (
	"errors"
	"os"
	"testing"
)

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() }) // the test may have closed it
	return f
}

func TestLockLastsUntilClose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, second, third := open(t, dir), open(t, dir), open(t, dir)
	if err := TryLock(first); err != nil {
		t.Fatal(err)
	}
	locked := make(chan error, 1)
	go func() { locked <- Lock(second) }()
	if err := TryLock(third); !errors.Is(err, ErrLocked) {
		t.Fatalf("TryLock after TryLock = %v, want ErrLocked", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-locked; err != nil {
		t.Fatalf("Lock after the holder closed the file: %v", err)
	}
	if err := TryLock(third); !errors.Is(err, ErrLocked) {
		t.Errorf("TryLock after Lock = %v, want ErrLocked", err)
	}
	if err := TryLock(first); err == nil || errors.Is(err, ErrLocked) {
		t.Errorf("TryLock of a closed file = %v, want another error than ErrLocked", err)
	}
}
