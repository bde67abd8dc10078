package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"

	"keyward/internal/base/delay"
	"keyward/internal/storage/sqlstore"
)

// While a statement waits for an exclusive lock, all later queries of the table wait behind it. A dump holds its locks for minutes or hours.
// So a migration waits only briefly, rolls back, and tries again. It keeps its locks until it commits, so each file should change few
// tables. See largeIndex for indexes.
//
// A migration must never rewrite a table, however small: a backup that has taken its snapshot would read it as empty, and succeed
// (PostgreSQL documentation, "Caveats" of MVCC). TRUNCATE, a new type of a column, and a new column with a volatile default all do that.

const (
	// migrationSettings also remove the time limits of the database's user. Only PostgreSQL 17 and later have transaction_timeout.
	migrationSettings = `SET lock_timeout = '100ms'; SET statement_timeout = 0; SET application_name = 'keyward migration';
		SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'`
	migrationPause = time.Second
	// blockerPoll lets logBlockers look several times during one wait for a lock.
	blockerPoll        = 25 * time.Millisecond
	blockerLogInterval = 30 * time.Second
)

// migrate brings the schema up to date. It waits for other sessions until ctx ends.
func migrate(ctx context.Context, config *pgx.ConnConfig, log *slog.Logger) (err error) {
	own := config.Copy()
	addSettings(own, migrationSettings)
	db := sql.OpenDB(migrator{anyServer{config: own}})
	defer func() { err = errors.Join(err, db.Close()) }()
	applied, err := schemaVersion(ctx, db)
	if err != nil {
		return err
	}
	var files fs.FS = migrations
	if applied > 0 { // an empty database has no callers
		files = withoutLargeIndexes{migrations}
		var watcher sync.WaitGroup
		watching, stop := context.WithCancel(ctx)
		defer func() { stop(); watcher.Wait() }()
		watcher.Go(func() { logBlockers(watching, config, log) })
	}
	for reported := time.Now(); ; {
		if err = sqlstore.Migrate(ctx, db, goose.DialectPostgres, files, newestMigration); err == nil {
			err = buildIndexes(ctx, db, applied, log)
		}
		if state := sqlState(err); state != lockNotAvailable && state != deadlockDetected {
			return explainVersion(ctx, db, err)
		}
		if time.Since(reported) >= blockerLogInterval { // logBlockers misses sessions that keep changing
			log.Warn("the update of the database's schema gets no lock, and keeps trying", "error", err)
			reported = time.Now()
		}
		if !delay.Sleep(ctx, migrationPause) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// selectBlockers describes the sessions for which a migration waits. It leaves out their statements, which may contain secrets.
const selectBlockers = `SELECT coalesce(string_agg(DISTINCT
		concat_ws(' ', 'process', b.pid, nullif(a.application_name, ''), 'of ' || a.usename, a.backend_type), ', '), '')
	FROM pg_stat_activity m CROSS JOIN unnest(pg_blocking_pids(m.pid)) AS b (pid) LEFT JOIN pg_stat_activity a ON a.pid = b.pid
	WHERE m.application_name = 'keyward migration' AND m.datname = current_database()`

// logBlockers logs the sessions for which a migration waits, until ctx ends. The error of a lock timeout names none.
func logBlockers(ctx context.Context, config *pgx.ConnConfig, log *slog.Logger) {
	db := sql.OpenDB(anyServer{config: config})
	defer func() { _ = db.Close() }() // it has only read
	var previous string
	for pause := blockerPoll; delay.Sleep(ctx, pause); {
		var blockers string
		switch err := db.QueryRowContext(ctx, selectBlockers).Scan(&blockers); {
		case err != nil: // the migration reports errors of the database
			pause = migrationPause
		case blockers != "" && blockers == previous: // a call does not block for so long
			log.Warn("the update of the database's schema waits for other sessions, and goes on when they end", "sessions", blockers)
			pause = blockerLogInterval
		default:
			pause = blockerPoll
		}
		previous = blockers
	}
}

// migrator opens connections for migrations, which are written for PostgreSQL.
type migrator struct{ driver.Connector }

// Connect implements driver.Connector.
func (m migrator) Connect(ctx context.Context) (driver.Conn, error) {
	opened, err := m.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return migrationConn{opened.(*stdlib.Conn)}, nil
}

type migrationConn struct{ *stdlib.Conn }

// BeginTx implements driver.ConnBeginTx.
func (c migrationConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, o)
	if err != nil {
		return nil, err
	}
	return migrationTx{tx, func() error { return lockLease(ctx, c.Conn) }}, nil
}

// migrationTx locks its lease only for the commit. A locked lease cannot be renewed, so it would end during a long migration.
type migrationTx struct {
	driver.Tx
	lockLease func() error
}

// Commit implements driver.Tx.
func (t migrationTx) Commit() error {
	if err := t.lockLease(); err != nil {
		return errors.Join(err, t.Rollback())
	}
	return t.Tx.Commit()
}
