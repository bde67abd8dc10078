package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/pressly/goose/v3/database"
)

// An upgrade goes one way, in two steps. First, migrations add to the schema, which the last release
// ignores, so its nodes keep serving. Once none is left, the setting "oldest schema" is raised to
// the newest migration, and releases that lack it refuse the database. Only then may data be written
// that they could not read. A single server takes both steps at startup.

// LastReleaseSchema is the newest migration of the last release. From 43 on, a number means the same
// schema in SQLite and PostgreSQL.
const LastReleaseSchema = 43

// ErrNewSchema is returned if a newer release has shut this one out.
var ErrNewSchema = errors.New("the installation was changed by a newer version of keyward, " +
	"and this version cannot use it any more")

// UpgradeFinished reports whether the last release is shut out for good.
func (db *DB) UpgradeFinished(ctx context.Context) (bool, error) {
	oldest, err := oldestSchema(ctx, db.read)
	return oldest > LastReleaseSchema, err
}

// UpgradeFinished is like DB.UpgradeFinished. It is the condition for writing a format, or using a
// feature, that the last release does not know.
func (t transaction) UpgradeFinished() (bool, error) {
	oldest, err := oldestSchema(t.ctx, t.tx)
	return oldest > LastReleaseSchema, err
}

// ShutOutOlderReleases makes the releases that lack a migration refuse the database. None of them
// may be using it.
func ShutOutOlderReleases(ctx context.Context, db database.DBTxConn, migration int64) error {
	oldest, err := oldestSchema(ctx, db)
	if err != nil || oldest >= migration {
		return err
	}

	_, err = db.ExecContext(ctx, `INSERT INTO setting (name, value) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET value = excluded.value`,
		schemaSetting, strconv.AppendInt(nil, migration, 10))
	if err != nil {
		return fmt.Errorf("storing the oldest usable schema: %w", err)
	}
	return nil
}

// RequireKnownSchema returns ErrNewSchema if the database requires a migration that is not in files.
func RequireKnownSchema(ctx context.Context, db *sql.DB, files fs.FS) error {
	oldest, err := oldestSchema(ctx, db)
	known := NewestMigration(files)
	if err != nil || oldest != corruptedSchema && oldest <= known {
		return err
	}

	applied, err := appliedMigration(ctx, db)
	if err != nil {
		return err
	}
	corrupted := CorruptedSettingError(schemaSetting, strconv.FormatInt(applied, 10))

	switch {
	case oldest == corruptedSchema && applied <= known:
		return nil // no newer release has migrated the database, so the value cannot matter
	case oldest == corruptedSchema:
		return corrupted
	case oldest > applied: // a newer release would have applied that migration
		return fmt.Errorf("%w; if no newer version has run, %w", ErrNewSchema, corrupted)
	default:
		return ErrNewSchema
	}
}

// corruptedSchema is the result of oldestSchema for a value that is not a number.
const corruptedSchema = -1

// oldestSchema returns the migration that a release must have to use the database, or 0.
func oldestSchema(ctx context.Context, from queryer) (int64, error) {
	var text []byte
	err := from.QueryRowContext(ctx, `SELECT value FROM setting WHERE name = $1`, schemaSetting).Scan(&text)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("reading the oldest usable schema: %w", err)
	}

	oldest, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return corruptedSchema, nil
	}
	return oldest, nil
}

// LacksColumn reports whether a statement has failed because the database is not migrated yet.
func LacksColumn(err error) bool {
	const undefinedColumn = "42703" // in PostgreSQL; SQLite has no code for it

	var postgres interface{ SQLState() string }
	if errors.As(err, &postgres) {
		return postgres.SQLState() == undefinedColumn
	}
	return err != nil && strings.Contains(err.Error(), "no such column")
}
