package sqlite_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestRenewNoticesReplacedBackups renews a copy with backups of which some were replaced since they were reported, as checkpoints are.
func TestRenewNoticesReplacedBackups(t *testing.T) {
	origin, copied := sqlitetest.Create(t, t.TempDir()), sqlitetest.Create(t, t.TempDir())
	execute(t, origin, `INSERT INTO backup VALUES ('', '', 'ready', 1, 0, '{"state":"READY"}'), ('', '', 'deleted', 1, 0, '{"state":"DELETED"}')`)
	for id, want := range map[string]bool{"ready": false, "deleted": true, "removed": true} {
		if stale, err := sqlite.Renew(t.Context(), copied, origin, []string{id, "ready"}); err != nil || stale != want {
			t.Errorf("with the backup %q: stale is %t, %v", id, stale, err)
		}
	}
}

func TestRenewWithEarlierSchema(t *testing.T) {
	origin, copied := sqlitetest.Create(t, t.TempDir()), filepath.Join(t.TempDir(), "copy.db")
	execute(t, origin, `DROP TABLE cluster_copy`)
	if err := sqlite.Copy(t.Context(), origin, copied); err != nil {
		t.Fatal(err)
	}
	if _, err := sqlite.Renew(t.Context(), copied, origin, nil); err != nil {
		t.Error(err)
	}
}

func execute(t *testing.T, path, statement string) {
	t.Helper()
	db, err := sql.Open("sqlite", sqlite.URI(path, ""))
	if err == nil {
		_, err = db.Exec(statement)
		err = errors.Join(err, db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
