package disktest

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"keyward/internal/keywardtest/must"
)

// Unsynced reports whether a power failure could still undo changes of a file. It skips the test if the kernel cannot report this; Linux can
// since 6.5.
func Unsynced(t testing.TB, path string) bool {
	t.Helper()
	f, err := os.Open(path)
	must.Do(t, err)
	var all unix.CachestatRange
	var stat unix.Cachestat_t
	err = errors.Join(unix.Cachestat(uint(f.Fd()), &all, &stat, 0), f.Close())
	if errors.Is(err, unix.ENOSYS) {
		t.Skip("the kernel does not know which pages are synced")
	}
	must.Do(t, err)
	return stat.Dirty+stat.Writeback > 0
}
