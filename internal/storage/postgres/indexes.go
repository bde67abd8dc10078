package postgres

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strings"
)

// CREATE INDEX blocks changes of its table until the migration commits. CREATE INDEX CONCURRENTLY does not, but cannot be a part of a
// transaction. So an upgrade leaves the indexes of large tables out of the migrations, and then builds the missing ones. After an
// interruption, the next start continues.
//
// To drop such an index, remove its CREATE INDEX from the old migration, or each start builds it again. The new migration then needs
// DROP INDEX IF EXISTS. To change one, drop it, and give the new one another name.

// largeIndex matches the statement that creates an index of events, keys or sessions. Its groups are the name and the definition.
var largeIndex = regexp.MustCompile(`(?m)^CREATE INDEX (\w+) (ON (?:audit_|trail_|kms_key|session)[^;]*);`)

// withoutLargeIndexes has the migrations without the statements that largeIndex matches.
type withoutLargeIndexes struct{ embed.FS }

// ReadFile implements fs.ReadFileFS.
func (w withoutLargeIndexes) ReadFile(name string) ([]byte, error) {
	text, err := w.FS.ReadFile(name)
	return largeIndex.ReplaceAll(text, nil), err
}

type index struct{ name, definition string }

// missingIndexes returns the indexes of large tables that do not exist, or whose build was interrupted. applied is the schema's version.
func missingIndexes(ctx context.Context, db *sql.DB, applied int64) (missing []index, err error) {
	if applied > newestMigration { // a later release may have dropped some
		return nil, nil
	}
	var names string
	err = db.QueryRowContext(ctx, `SELECT coalesce(string_agg(indexrelid::regclass::text, ' '), '') FROM pg_index
		WHERE indisvalid AND pg_table_is_visible(indrelid)`).Scan(&names)
	if err != nil {
		return nil, fmt.Errorf("reading the database's indexes: %w", err)
	}
	valid := strings.Fields(names)
	files, _ := fs.Glob(migrations, "migrations/*") // the pattern is valid
	for _, file := range files {
		text, _ := migrations.ReadFile(file) // it is part of the program
		for _, match := range largeIndex.FindAllStringSubmatch(string(text), -1) {
			if !slices.Contains(valid, match[1]) {
				missing = append(missing, index{match[1], match[2]})
			}
		}
	}
	return missing, nil
}

// buildIndexes builds the missing indexes. It waits for locks without a limit, because no call waits behind these statements.
func buildIndexes(ctx context.Context, db *sql.DB, applied int64, log *slog.Logger) error {
	missing, err := missingIndexes(ctx, db, applied)
	if err != nil || len(missing) == 0 {
		return err
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it only returns to db
	for _, i := range missing {
		log.Info("building an index of the database", "index", i.name)
		for _, statement := range []string{
			`SET lock_timeout = 0`, `DROP INDEX CONCURRENTLY IF EXISTS ` + i.name, `CREATE INDEX CONCURRENTLY ` + i.name + ` ` + i.definition,
		} {
			if _, err := conn.ExecContext(ctx, statement); err != nil {
				return fmt.Errorf("building the index %s: %w", i.name, err)
			}
		}
	}
	return nil
}
