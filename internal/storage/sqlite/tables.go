package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

	"keyward/internal/base/durable"
)

// Table is a table with data of an installation. Databases of other kinds have it, too.
type Table struct {
	Name    string
	Columns []string // without generated ones
}

// Tables returns all tables with data of an installation, except tables that triggers fill. Each comes after the tables that its foreign keys
// reference.
func Tables(ctx context.Context, db *sql.DB) (all []Table, err error) {
	rows, err := db.QueryContext(ctx, `SELECT t.name, c.name FROM pragma_table_list t, pragma_table_xinfo(t.name) c
		WHERE t.schema = 'main' AND t.type = 'table' AND t.name NOT LIKE 'sqlite_%' AND t.name NOT IN ('goose_db_version', 'change_count', 'iam_list', 'iam_list_length', 'remains')
			AND c.hidden = 0
		ORDER BY t.name, c.cid`)
	columns, err := pairs(rows, err)
	if err != nil {
		return nil, fmt.Errorf("reading the tables: %w", err)
	}
	rows, err = db.QueryContext(ctx, `SELECT t.name, f."table" FROM pragma_table_list t, pragma_foreign_key_list(t.name) f WHERE t.schema = 'main'`)
	references, err := pairs(rows, err)
	if err != nil {
		return nil, fmt.Errorf("reading the foreign keys: %w", err)
	}
	var add func(name string)
	add = func(name string) {
		found := columns[name]
		delete(columns, name)
		for _, other := range references[name] {
			add(other)
		}
		if found != nil {
			all = append(all, Table{name, found})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		add(name)
	}
	return all, nil
}

// pairs returns the second values of rows by their first ones.
func pairs(rows *sql.Rows, err error) (map[string][]string, error) {
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	all := make(map[string][]string)
	for rows.Next() {
		var first, second string
		if err := rows.Scan(&first, &second); err != nil {
			return nil, err
		}
		all[first] = append(all[first], second)
	}
	return all, rows.Err()
}

// Create creates a database with the migrations up to version. It is for a copy, which is useless
// until fill has returned.
func Create(ctx context.Context, path string, version int64, fill func(*sql.DB) error) error {
	if err := durable.WriteFile(path, nil); err != nil { // SQLite would create a file that others can read
		return err
	}
	return using(path, unsynced+"&"+ignoreChecks, func(db *sql.DB) error {
		if err := migrate(ctx, db, version); err != nil {
			return err
		}
		return withLenientTriggers(ctx, db, fill)
	})
}

// ignoreChecks lets a copy contain corrupted rows that violate a CHECK constraint.
const ignoreChecks = "_pragma=ignore_check_constraints(1)"

// withLenientTriggers lets fill insert IAM entities with malformed JSON. Their triggers would fail
// to parse it in the view iam_listed.
func withLenientTriggers(ctx context.Context, db *sql.DB, fill func(*sql.DB) error) error {
	var strict string
	err := db.QueryRowContext(ctx, `SELECT sql FROM sqlite_schema WHERE name = 'iam_listed'`).Scan(&strict)
	if err != nil {
		return err
	}

	lenient := regexp.MustCompile(`json_each\((\w+)\)`).
		ReplaceAllString(strict, `json_each(iif(json_valid($1), $1, 'null'))`)
	if _, err := db.ExecContext(ctx, `DROP VIEW iam_listed; `+lenient); err != nil {
		return err
	}
	if err := fill(db); err != nil {
		return err
	}

	_, err = db.ExecContext(ctx, `DROP VIEW iam_listed; `+strict)
	return err
}

// Read calls read with a database, and changes neither the database nor its write-ahead log.
func Read(path string, read func(*sql.DB) error) error {
	if err := protectLog(path); err != nil {
		return err
	}
	return using(path, "mode=ro", read)
}

// Inspect is like Read, but creates no files beside a database that was closed, so that may be on a read-only disk.
func Inspect(path string, read func(*sql.DB) error) error {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	if _, err := os.Stat(logPath(path)); errors.Is(err, os.ErrNotExist) {
		return using(path, "mode=ro&immutable=1", read)
	}
	return Read(path, read)
}
