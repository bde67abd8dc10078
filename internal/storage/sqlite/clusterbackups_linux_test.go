package sqlite_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// bytesRead covers the whole process, so its tests must not run in parallel. See proc_pid_io(5).
func bytesRead() (n int) {
	must.Get(fmt.Sscanf(string(must.Get(os.ReadFile("/proc/self/io"))), "rchar: %d", &n))
	return n
}

func TestCopyDoesNotReadOmittedContents(t *testing.T) {
	const size = 8 << 20

	origin := sqlitetest.Create(t, t.TempDir())
	execute(t, origin, fmt.Sprintf(`INSERT INTO cluster_copy VALUES ('old', 1, '', zeroblob(%d), x'01');
		INSERT INTO backup_part VALUES ('old', 0, zeroblob(%[1]d))`, size))

	before := bytesRead()
	must.Value(sqlite.Size(t.Context(), origin, 3*size, time.Now()))(t)
	damage := must.Value(sqlite.Copy(t.Context(), origin, filepath.Join(t.TempDir(), "copy.db"), time.Now(), "old"))(t)

	if read := bytesRead() - before; read >= size || len(damage.Others) > 0 {
		t.Errorf("read %d bytes, and found damage in %v", read, damage.Others)
	}
}
