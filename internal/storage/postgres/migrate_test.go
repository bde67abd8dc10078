//go:build long

package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pressly/goose/v3"

	"keyward/internal/keywardtest/wait"
	"keyward/internal/nodes/lease"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

// The numbers of migrations of releases.
const (
	schemaBeforeMinutes = 33 // the next one adds a column and an index to trail_segment
	schema050           = 35
)

// firstMigrations has only so many migrations.
type firstMigrations struct {
	fs.FS
	count int
}

func (f firstMigrations) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := fs.ReadDir(f.FS, name)
	return all[:f.count], err
}

// olderSchema creates a database with the first migrations, and returns a plain client of it.
func olderSchema(t *testing.T, count int) (url string, db *sql.DB) {
	url = postgrestest.Database(t, "")
	db = sql.OpenDB(anyServer{config: must(parseURL(url + "&application_name=other"))})
	t.Cleanup(func() { noError(t, db.Close()) })
	noError(t, sqlstore.Migrate(t.Context(), db, goose.DialectPostgres, firstMigrations{migrations, count}, newestMigration))
	return url, db
}

// logLines passes on the lines of a log, as long as it has room.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

// upgradeBehind starts a node while another session has run a statement, and returns once the node's log names that session. finish ends the
// session's transaction, and waits for the node.
func upgradeBehind(ctx context.Context, t *testing.T, url string, db *sql.DB, statement string) (finish func() error) {
	blocker := must(db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead}))
	var process int
	noError(t, blocker.QueryRow(`SELECT pg_backend_pid()`).Scan(&process))
	must(blocker.Exec(statement))
	lines, joined := make(logLines, 100), make(chan error, 1)
	go func() {
		node, err := Join(ctx, url, NodeOptions{Log: slog.New(slog.NewTextHandler(lines, nil))})
		if err == nil {
			err = node.Close()
		}
		joined <- err
	}()
	wait.Success(t, time.Minute, "the log to name the blocker", func() error {
		if len(joined) > 0 {
			t.Fatal("the node did not wait: ", <-joined)
		}
		if len(lines) == 0 || !strings.Contains(<-lines, fmt.Sprintf("process %d other", process)) {
			return errors.New("it does not")
		}
		return nil
	})
	return func() error { return errors.Join(blocker.Rollback(), <-joined) }
}

// TestMigrationBehindDump queries a table for whose lock a migration waits.
func TestMigrationBehindDump(t *testing.T) {
	url, db := olderSchema(t, schema050)
	must(db.Exec(`INSERT INTO audit_packed VALUES (0); INSERT INTO kms_usage_tracking VALUES (7), (7)`))
	finish := upgradeBehind(t.Context(), t, url, db, `LOCK TABLE iam_entity IN ACCESS SHARE MODE`)
	must(db.Exec(`SET LOCAL lock_timeout = '20s'; SELECT FROM iam_entity; UPDATE audit_packed SET position = 1`))
	noError(t, finish())
	var rows int
	noError(t, db.QueryRow(`SELECT count(id) FROM (SELECT id FROM audit_packed UNION ALL SELECT id FROM kms_usage_tracking) AS kept`).Scan(&rows))
	if rows != 4 {
		t.Errorf("%d of 4 rows with duplicates are left", rows)
	}
}

// TestIndexOfEvents changes events while an upgrade builds an index of them, and interrupts the build. The next start finishes it.
func TestIndexOfEvents(t *testing.T) {
	url, db := olderSchema(t, schemaBeforeMinutes)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	finish := upgradeBehind(ctx, t, url, db, `SELECT`) // the build waits for older snapshots
	must(db.Exec(`SET LOCAL lock_timeout = '20s'; UPDATE trail_segment SET counted = count`))
	must(db.Exec(`SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity
		WHERE application_name = 'keyward migration' AND datname = current_database()`))
	if finish() == nil {
		t.Fatal("the build was not interrupted")
	}
	join(t, url)
	var valid bool
	noError(t, db.QueryRow(`SELECT indisvalid FROM pg_index WHERE indexrelid = 'trail_segment_uncounted'::regclass`).Scan(&valid))
	if !valid {
		t.Error("the index is unfinished")
	}
}

// TestSlowMigration has a migration that takes longer than the user's statements may.
func TestSlowMigration(t *testing.T) {
	url, db := olderSchema(t, schema050)
	must(db.Exec(`CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(1.1); END $$;
		CREATE EVENT TRIGGER slow ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION slow()`))
	open(t, url+"&statement_timeout=1s")
}

// TestLeaseOfMigration changes the lease of a running migration, as its renewal does. The migration commits only if it still has the lease.
func TestLeaseOfMigration(t *testing.T) {
	url := postgrestest.Database(t, "")
	node := join(t, url)
	db := sql.OpenDB(migrator{anyServer{config: must(parseURL(url))}})
	defer func() { noError(t, db.Close()) }()
	err := lease.Do(t.Context(), node.Leases(), slog.New(slog.DiscardHandler), "migrate", func(ctx context.Context) error {
		tx := must(db.BeginTx(ctx, nil))
		must(db.Exec(`SET LOCAL lock_timeout = '5s'; UPDATE lease SET token = token + 1`))
		return tx.Commit()
	})
	if !errors.Is(err, lease.ErrLost) {
		t.Errorf("a commit without the lease: %v", err)
	}
}

// TestTablesCanBePublished walks the schema. Each table needs a primary key, and logical replication must send the columns that identify a row.
func TestTablesCanBePublished(t *testing.T) {
	var unfit string
	noError(t, join(t, postgrestest.Database(t, "")).read.QueryRow(`SELECT coalesce(string_agg(relname, ' '), '') FROM pg_class t
		WHERE relkind IN ('r', 'p') AND relnamespace = current_schema()::regnamespace AND NOT (
			EXISTS (SELECT FROM pg_index WHERE indrelid = t.oid AND indisprimary)
			AND NOT EXISTS (SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
				WHERE indexrelid = pg_get_replica_identity_index(t.oid) AND attgenerated <> ''))`).Scan(&unfit))
	if unfit != "" {
		t.Errorf("logical replication fails for %s", unfit)
	}
}

// TestNoTableIsTruncated walks the schema. Autovacuum truncates a table under an exclusive lock, which ends dumps on standbys.
func TestNoTableIsTruncated(t *testing.T) {
	var unfit string
	noError(t, join(t, postgrestest.Database(t, "")).read.QueryRow(`SELECT coalesce(string_agg(t.relname, ' '), '')
		FROM pg_class t JOIN pg_class file ON file.oid IN (t.oid, t.reltoastrelid)
		WHERE t.relkind = 'r' AND t.relnamespace = current_schema()::regnamespace
			AND ('vacuum_truncate=false' = ANY (file.reloptions)) IS NOT TRUE`).Scan(&unfit))
	if unfit != "" {
		t.Errorf("vacuum_truncate or toast.vacuum_truncate is on for %s", unfit)
	}
}

// TestMigrationDuringBackup upgrades a published database after a backup has taken its snapshot. The backup still sees all rows.
func TestMigrationDuringBackup(t *testing.T) {
	url, db := olderSchema(t, schema050)
	must(db.Exec(`INSERT INTO kms_usage_tracking VALUES (7); CREATE PUBLICATION everything FOR ALL TABLES`))
	backup := must(db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead}))
	defer func() { noError(t, backup.Rollback()) }()
	must(backup.Exec(`SELECT`))
	// Without the new indexes of large tables, whose build would wait for the backup.
	upgrader := sql.OpenDB(migrator{anyServer{config: must(parseURL(url))}})
	defer func() { noError(t, upgrader.Close()) }()
	noError(t, sqlstore.Migrate(t.Context(), upgrader, goose.DialectPostgres, withoutLargeIndexes{migrations}, newestMigration))
	var rows int
	var rewritten string
	noError(t, backup.QueryRow(`SELECT (SELECT count(*) FROM audit_packed) + (SELECT count(*) FROM kms_usage_tracking),
		coalesce(string_agg(relname, ' '), '') FROM pg_class
		WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND relfilenode <> pg_relation_filenode(oid)`).Scan(&rows, &rewritten))
	if rows != 2 || rewritten != "" {
		t.Errorf("the backup sees %d of 2 rows; rewritten tables: %q", rows, rewritten)
	}
}

// TestLargeIndexes checks that largeIndex matches all indexes of large tables, and none that a later migration drops.
func TestLargeIndexes(t *testing.T) {
	_, db := olderSchema(t, int(newestMigration))
	if missing := must(missingIndexes(t.Context(), db, newestMigration)); len(missing) > 0 {
		t.Errorf("each start would build %v", missing)
	}
	anyForm := regexp.MustCompile(`(?i)CREATE\s+(UNIQUE\s+)?INDEX\b[^;]*?\sON\s+(ONLY\s+)?"?(audit_|trail_|kms_key|session)`)
	for _, file := range must(fs.Glob(migrations, "migrations/*")) {
		for _, statement := range anyForm.FindAllString(string(must(withoutLargeIndexes{migrations}.ReadFile(file))), -1) {
			if statement != "CREATE UNIQUE INDEX kms_key_external ON kms_key" { // a constraint, in a released migration
				t.Errorf("%s blocks changes of a large table: %s", file, statement)
			}
		}
	}
}
