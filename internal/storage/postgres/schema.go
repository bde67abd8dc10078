package postgres

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/pressly/goose/v3/database"

	"keyward/internal/nodes/lease"
	"keyward/internal/storage/sqlstore"
)

// newestMigration is the number of the newest migration that this program knows.
var newestMigration = sqlstore.NewestMigration(migrations)

// firstWithNodes is the migration that creates the table node.
const firstWithNodes = 2

// prepareSchema prepares the database for Join, and reports whether it has this release's migrations.
func prepareSchema(ctx context.Context, config *pgx.ConnConfig, l leases, o NodeOptions) (migrated bool, _ error) {
	limited, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	applied, err := schemaVersion(limited, l.db)
	if err != nil {
		return false, err
	}

	if o.Command && applied == sqlstore.LastReleaseSchema {
		return false, nil
	}
	return true, migrateTogether(ctx, config, l, applied, o.Log)
}

// migrateTogether brings the schema up to date. One node does it, and the others wait.
func migrateTogether(ctx context.Context, config *pgx.ConnConfig, l leases, applied int64, log *slog.Logger) error {
	limited, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	if applied >= firstWithNodes && applied <= sqlstore.LastReleaseSchema {
		if err := requireRollingUpgrade(limited, l.db); err != nil {
			return err
		}
	}
	if err := createLeases(limited, l.db); err != nil { // a restored database has all others
		return fmt.Errorf("creating the table of leases: %w", err)
	}
	missing, err := missingIndexes(limited, l.db, applied)
	if err != nil {
		return err
	}
	if applied < newestMigration || len(missing) > 0 {
		if applied > 0 {
			log.Info("updating the database's schema; if another node does that, this one waits, and that node's log has the progress")
		}
		err = lease.Do(ctx, l, log, "migrate", func(ctx context.Context) error { return migrate(ctx, config, log) })
	}
	if err != nil {
		return err
	}
	limited, cancel = context.WithTimeout(ctx, joinTime)
	defer cancel()
	return sqlstore.RequireKnownSchema(limited, l.db, migrations)
}

// schemaVersion returns the number of the newest migration that was applied, or 0.
func schemaVersion(ctx context.Context, db database.DBTxConn) (version int64, err error) {
	var there bool
	err = db.QueryRowContext(ctx, `SELECT to_regclass('goose_db_version') IS NOT NULL`).Scan(&there)
	if err == nil && there {
		err = db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM goose_db_version`).Scan(&version)
	}
	if err != nil {
		return 0, fmt.Errorf("reading the database's schema: %w", err)
	}
	return version, nil
}
