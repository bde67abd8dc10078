package sqlite_test

import (
	"database/sql"
	"errors"
	"testing"

	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestRenewNoticesReplacedBackups renews a copy with backups of which some were replaced since they were reported, as checkpoints are.
func TestRenewNoticesReplacedBackups(t *testing.T) {
	origin, copied := sqlitetest.Create(t, t.TempDir()), sqlitetest.Create(t, t.TempDir())
	db, err := sql.Open("sqlite", sqlite.URI(origin, ""))
	if err == nil {
		_, err = db.Exec(`INSERT INTO backup VALUES ('', '', 'ready', 1, 0, '{"state":"READY"}'), ('', '', 'deleted', 1, 0, '{"state":"DELETED"}')`)
		err = errors.Join(err, db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"ready": false, "deleted": true, "removed": true} {
		if stale, err := sqlite.Renew(t.Context(), copied, origin, []string{id, "ready"}); err != nil || stale != want {
			t.Errorf("with the backup %q: stale is %t, %v", id, stale, err)
		}
	}
}
