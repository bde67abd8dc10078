package sqlite_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// TestRenewNoticesReplacedBackups renews a copy with backups of which some were replaced since they were reported, as checkpoints are.
func TestRenewNoticesReplacedBackups(t *testing.T) {
	origin, copied := sqlitetest.Create(t, t.TempDir()), sqlitetest.Create(t, t.TempDir())
	execute(t, origin, `INSERT INTO backup (account, region, id, version, created_ms, body) VALUES ('', '', 'ready', 1, 0, '{"state":"READY"}'), ('', '', 'deleted', 1, 0, '{"state":"DELETED"}')`)
	execute(t, copied, `INSERT INTO backup (account, region, id, version, created_ms, body) VALUES ('', '', 'deleted', 0, 0, '{"state":"READY"}')`)
	for id, want := range map[string]bool{"ready": false, "deleted": true, "removed": true} {
		if stale, err := sqlite.Renew(t.Context(), copied, origin, []string{id, "ready"}); err != nil || stale != want {
			t.Errorf("with the backup %q: stale is %t, %v", id, stale, err)
		}
	}
	if gone, err := sqlite.Renew(t.Context(), origin, copied, []string{"deleted"}); err != nil || gone {
		t.Errorf("the copy has lost a backup whose successor it lacks: %v", err)
	}
}

func TestRenewKeepsTheCredentialOfAProxy(t *testing.T) {
	origin, copied := sqlitetest.Create(t, t.TempDir()), filepath.Join(t.TempDir(), "copy.db")
	execute(t, origin, `INSERT INTO key_store (id, account, region, version, name, created_ms, cluster_id, cluster_certificate, trust_anchor, state,
		error_code, last_error_code, attempt, password, candidate, client, proxy)
		VALUES ('cks-1', '', '', 1, 'external', 0, '', x'', '', 'CONNECTED', '', '', 1, x'01', x'', x'', '{"accessKeyId":"1"}')`)
	if _, err := sqlite.Copy(t.Context(), origin, copied, time.Time{}); err != nil {
		t.Fatal(err)
	}
	execute(t, origin, `UPDATE key_store SET version = 2, password = x'02', proxy = '{"accessKeyId":"2"}'`)
	if stale, err := sqlite.Renew(t.Context(), copied, origin, nil); err != nil || stale {
		t.Errorf("stale is %t, %v", stale, err)
	}
	var id, password string
	err := sqlite.Read(copied, func(db *sql.DB) error {
		return db.QueryRow(`SELECT proxy ->> '$.accessKeyId', hex(password) FROM key_store`).Scan(&id, &password)
	})
	if err != nil || "0"+id != password {
		t.Errorf("the credential %s has the secret %s, %v", id, password, err)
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

func TestCopyDistrustsDamagedIndex(t *testing.T) {
	origin := sqlitetest.Create(t, t.TempDir())
	copied := filepath.Join(t.TempDir(), "copy.db")
	execute(t, origin, `INSERT INTO cluster_copy VALUES ('old', 1, '', x'01', x'01'), ('new', 2, '', x'01', x'01');
		DROP INDEX cluster_copy_without_manifest;
		CREATE INDEX stale ON cluster_copy (id, serial, kind, proof) WHERE serial = 1;
		PRAGMA writable_schema = ON;
		UPDATE sqlite_schema SET sql = replace(sql, ' WHERE serial = 1', '') WHERE name = 'stale'`)

	damage, err := sqlite.Copy(t.Context(), origin, copied, time.Time{}, "old")
	if err != nil {
		t.Fatal(err)
	}

	var rows int
	err = sqlite.Read(copied, func(db *sql.DB) error {
		return db.QueryRow(`SELECT count(*) FROM cluster_copy`).Scan(&rows)
	})
	if err != nil || rows != 2 || len(damage.Others) != 1 {
		t.Errorf("copied %d of 2 rows (%v), and found damage in %v", rows, err, damage.Others)
	}
}
