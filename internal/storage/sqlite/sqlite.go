// Package sqlite opens an SQLite file for package sqlstore. The events' journal is in a directory beside it.
//
// There is one connection for writing and a pool for reading. Every transaction is durable when its commit returns (WAL,
// synchronous=FULL).
package sqlite

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/pressly/goose/v3"

	"keyward/internal/storage/events"
	"keyward/internal/storage/sqlstore"
)

//go:embed migrations/*.sql
var migrations embed.FS

// readers is the number of reading connections. A few suffice, because reads are short and the services cache them.
const readers = 4

// DB is an open database.
type DB struct {
	*sqlstore.DB
	// EventsLost is set by Open if the journal ends earlier than it did before, so that events of answered calls are missing.
	EventsLost bool
}

// Options of Open.
type Options struct {
	// Create creates the database if the file is missing, or has no tables because an earlier Open was interrupted. Without
	// it, Open fails instead.
	Create bool
	// Events configures the writing of events.
	Events events.RecorderOptions
	// Witnesses are additional directories for the number of the newest change. If an operator restores only the database from an older
	// copy, the number shows the loss.
	Witnesses []string
	// Accept lets Open continue with a certain Loss.
	Accept *Acceptance
	// Changed is that of sqlstore.Config.
	Changed func(kind, ref string)
}

// Open opens the database at path and updates its schema. It returns a *Loss if committed changes are missing,
// ErrOrphanedLog if only the write-ahead log is left, and sqlstore.ErrEmpty for a file without tables that it may not create.
func Open(ctx context.Context, path string, o Options) (*DB, error) {
	journal := filepath.Join(filepath.Dir(path), journalFolder)
	o.Witnesses = append([]string{journal}, o.Witnesses...)
	if err := protectLog(path); err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	if err := adopt(path); err != nil {
		return nil, fmt.Errorf("opening the database: %w", explain(err))
	}
	loss, err := compareChanges(ctx, path, o.Witnesses)
	if err != nil {
		return nil, err
	}
	accepted := loss != nil && o.Accept != nil && o.Accept.Loss == *loss
	if loss != nil && !accepted {
		return nil, loss
	}
	write, err := openWriter(ctx, path, o.Create)
	if err != nil {
		return nil, err
	}
	read, err := openReaders(dsn(path, "_pragma=query_only(1)"))
	if err != nil {
		return nil, errors.Join(err, write.Close())
	}
	log, err := events.OpenJournal(ctx, journal, events.JournalConfig{
		Read: read, RecorderOptions: o.Events, Explain: explain,
	})
	if err != nil {
		return nil, errors.Join(err, read.Close(), write.Close())
	}
	e := &engine{events: log}
	db := &DB{DB: sqlstore.New(sqlstore.Config{
		Write: write, Read: read, Events: log, Engine: e, Dialect: Dialect, Changed: o.Changed, Purge: purger{path, write}.purge,
	})}
	err = read.QueryRowContext(ctx, `SELECT journal > ? FROM change_count`, log.End()).Scan(&db.EventsLost)
	if err == nil {
		e.witnesses, err = openWitnesses(o.Witnesses)
	}
	if err == nil && loss != nil {
		err = acceptLoss(ctx, db, o.Accept)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// openWriter opens the connection for changes and updates the schema. SQLite allows one writer at a time, and waiting in Go is
// cheaper than in SQLite.
func openWriter(ctx context.Context, path string, create bool) (*sql.DB, error) {
	flags := os.O_RDWR
	if create {
		flags |= os.O_CREATE
	}
	f, err := os.OpenFile(path, flags, 0o600) // SQLite would create it with mode 0644
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	db, err := openPool(dsn(path, "_txlock=immediate"))
	if err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	db.SetMaxOpenConns(1)
	if err = requireTables(ctx, db); create && errors.Is(err, sqlstore.ErrEmpty) {
		err = createSchema(ctx, db)
	}
	if err == nil {
		err = migrate(ctx, db, sqlstore.NewestMigration(migrations))
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	_, _ = db.ExecContext(ctx, indexClusterCopies) // a full disk or a damaged table must not stop a repair
	return db, nil
}

// migrate takes both steps of an upgrade at once, because only one process uses the database.
func migrate(ctx context.Context, db *sql.DB, version int64) error {
	if err := sqlstore.Migrate(ctx, db, goose.DialectSQLite3, migrations, version); err != nil {
		return err
	}
	return sqlstore.ShutOutOlderReleases(ctx, db, version)
}

// indexClusterCopies speeds up every list of cluster backups. In the table, SQLite reaches a proof only
// by reading the megabytes of manifest before it. This is not a migration, because no query requires it.
const indexClusterCopies = `CREATE INDEX IF NOT EXISTS cluster_copy_without_manifest
	ON cluster_copy (id, serial, kind, proof)`

func openReaders(uri string) (*sql.DB, error) {
	db, err := openPool(uri)
	if err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	db.SetMaxOpenConns(readers)
	db.SetMaxIdleConns(readers)
	return db, nil
}

// journalFolder is the name of the journal's directory, next to the database.
const journalFolder = "events"

// OpenReadOnly opens the database at path, whether or not another process uses it. It changes neither the database nor its
// write-ahead log, but may leave an empty log where there was none. Only methods that read may be called.
func OpenReadOnly(path string) (*DB, error) {
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	if err := protectLog(path); err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}

	// query_only is not enough: the last connection to close would checkpoint and delete the log.
	read, err := openReaders(URI(path, "mode=ro&_pragma=busy_timeout(10000)&_pragma=temp_store(memory)"))
	if err != nil {
		return nil, err
	}
	return &DB{DB: sqlstore.New(sqlstore.Config{Read: read, Dialect: Dialect})}, nil
}

// OpenUnchanged is OpenReadOnly for a copy that no other process uses. It returns nil if the schema is that of an earlier release.
func OpenUnchanged(ctx context.Context, path string) (*sqlstore.DB, error) {
	read, err := sql.Open("sqlite", URI(path, "mode=ro"))
	if err != nil {
		return nil, fmt.Errorf("opening the copy of the database: %w", err)
	}
	if old, err := sqlstore.LacksMigrations(ctx, read, migrations); old || err != nil {
		return nil, errors.Join(err, read.Close())
	}
	return sqlstore.New(sqlstore.Config{Read: read, Dialect: Dialect}), nil
}

// dsn returns the name of the database with its settings. On macOS, SQLite leaves data in the disk's cache without fullfsync. On
// other systems that has no effect.
func dsn(path, extra string) string {
	return URI(path, "_pragma=journal_mode(wal)&_pragma=synchronous(full)&_pragma=fullfsync(1)&_pragma=foreign_keys(1)"+
		"&_pragma=busy_timeout(10000)&_pragma=temp_store(memory)&"+overwriting+"&"+extra)
}

// URI returns the name by which database/sql opens the database at path. SQLite would cut off an unescaped path at # or ?, and open
// another file.
func URI(path, parameters string) string {
	return (&url.URL{Scheme: "file", OmitHost: true, Path: path, RawQuery: parameters}).String()
}

func requireTables(ctx context.Context, db *sql.DB) error {
	var tables int
	err := db.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema`).Scan(&tables)
	if err != nil {
		return fmt.Errorf("reading the database's schema: %w", err)
	}
	if tables == 0 {
		return sqlstore.ErrEmpty
	}
	return nil
}
