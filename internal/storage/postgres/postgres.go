// Package postgres opens a PostgreSQL database for package sqlstore. The events' journal is in a directory.
package postgres

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"

	"keyward/internal/storage/events"
	"keyward/internal/storage/sqlstore"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Numbers of connections. A change waits for the server's disk, and for its standby.
const (
	writers = 8
	readers = 4
	// connections includes the one that holds the lock.
	connections = writers + readers + 1
)

// Options of Open.
type Options struct {
	// Create creates the tables in an empty database. Without it, Open returns sqlstore.ErrEmpty.
	Create bool
	// Journal is the directory for the events of calls that change nothing, until they are packed into the trail.
	Journal string
	// Events configures the writing of events.
	Events events.RecorderOptions
	// Changed is that of sqlstore.Config.
	Changed func(kind, ref string)
	// Lost is called if another process may open the database, because the connection to it broke. The DB must not be used any more.
	Lost func(error)
	// Log may be nil.
	Log *slog.Logger
}

// Database is a database that one process uses.
type Database struct {
	*sqlstore.DB
	advisor
	purger *purger
}

// Open connects to the database that url names, and updates its schema. Only one process can open a database.
func Open(ctx context.Context, url string, o Options) (*Database, error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	lock, err := takeLock(ctx, config, o.Lost)
	if err != nil {
		return nil, err
	}
	if !o.Create {
		err = requireTables(ctx, config)
	}
	if err == nil {
		err = migrate(ctx, config, cmp.Or(o.Log, slog.New(slog.DiscardHandler)))
	}
	if err != nil {
		return nil, errors.Join(err, lock.release())
	}
	write, read := pool(forChanges(config), writers), pool(config, readers)
	if err := sqlstore.ShutOutOlderReleases(ctx, write, newestMigration); err != nil {
		return nil, errors.Join(err, read.Close(), write.Close(), lock.release())
	}
	log, err := events.OpenJournal(ctx, o.Journal, events.JournalConfig{
		Read: read, RecorderOptions: o.Events,
	})
	if err != nil {
		return nil, errors.Join(err, read.Close(), write.Close(), lock.release())
	}
	purger := &purger{write: write, wait: readerWait}
	db := sqlstore.New(sqlstore.Config{
		Write: write, Read: read, Events: log, Engine: engine{lock, write}, Dialect: dialect, Changed: o.Changed,
		Purge: purger.purge, LeavesPieces: true,
	})
	return &Database{db, advisor{db: read, connections: connections}, purger}, nil
}

// OpenReadOnly connects to a database, whether or not another process uses it. Only methods that read may be called. It returns
// sqlstore.ErrEmpty for a database without tables. `keyward up` and `keyward serve` call it before they write anything.
func OpenReadOnly(ctx context.Context, url string) (*sqlstore.DB, error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	if err := requireTables(ctx, config); err != nil {
		return nil, err
	}
	return sqlstore.New(sqlstore.Config{Read: pool(config, readers), Dialect: dialect}), nil
}

// requireTables returns sqlstore.ErrEmpty for a database without tables, and errPooler behind a pooler that would lose changes. It
// refuses an unsuitable encoding only while the database is empty, so that existing data always opens.
func requireTables(ctx context.Context, config *pgx.ConnConfig) (err error) {
	conn, err := anyServer{config: config}.open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	if err := requireSession(ctx, config, conn); err != nil {
		return err
	}
	var there bool
	if err := conn.QueryRow(ctx, `SELECT to_regclass('setting') IS NOT NULL`).Scan(&there); err != nil {
		return fmt.Errorf("reading the database's schema: %w", err)
	}
	if there {
		return nil
	}
	return cmp.Or(requireUnicode(conn), sqlstore.ErrEmpty)
}
