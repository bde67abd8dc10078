package sqlite

import (
	"database/sql"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlstore"
)

var update = flag.Bool("update", false, "write schema.sql")

const schemaHeader = "-- Generated from the migrations. DO NOT EDIT.\n" +
	"-- To update it: go test ./internal/storage/sqlite -run TestNewestSchema -update\n"

// TestNewestSchema checks that new databases are the same as migrated ones.
func TestNewestSchema(t *testing.T) {
	open := func() *sql.DB {
		db := must.Value(openPool(URI(filepath.Join(t.TempDir(), "keyward.db"), "")))(t)
		t.Cleanup(func() { must.Do(t, db.Close()) })
		return db
	}

	migrated := open()
	must.Do(t, migrate(t.Context(), migrated, sqlstore.NewestMigration(migrations)))
	want := dump(t, migrated)

	if *update {
		must.Do(t, os.WriteFile("schema.sql", []byte(schemaHeader+want), 0o644))
		return
	}

	created := open()
	must.Do(t, createSchema(t.Context(), created))
	if diff := cmp.Diff(want, dump(t, created)); diff != "" {
		t.Errorf("schema.sql differs from the migrations; run this test with -update:\n%s", diff)
	}
}

// dump returns the statements that recreate a database. Rows come before triggers, which must not
// fire for them.
func dump(t *testing.T, db *sql.DB) string {
	column := func(query string, args ...any) (all []string) {
		rows := must.Value(db.QueryContext(t.Context(), query, args...))(t)
		defer func() { must.Do(t, rows.Close()) }()

		for rows.Next() {
			var text string
			must.Do(t, rows.Scan(&text))
			all = append(all, text)
		}
		must.Do(t, rows.Err())
		return all
	}
	definitions := func(kinds string) []string {
		return column(`SELECT sql FROM sqlite_schema WHERE type IN (` + kinds + `) AND name NOT LIKE 'sqlite_%' ORDER BY rowid`)
	}

	statements := definitions(`'table'`)
	for _, table := range column(`SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name = 'sqlite_sequence', name`) {
		if table == "sqlite_sequence" {
			statements = append(statements, "DELETE FROM sqlite_sequence")
		}

		// The time of a migration is its column's default.
		names := column(`SELECT name FROM pragma_table_info(?) WHERE name <> 'tstamp'`, table)
		values := `quote("` + strings.Join(names, `") || ', ' || quote("`) + `")`

		if rows := column(`SELECT '(' || ` + values + ` || ')' FROM ` + table + ` ORDER BY 1`); len(rows) > 0 {
			const insert = "INSERT INTO %s (%s) VALUES\n    %s"
			statements = append(statements, fmt.Sprintf(insert, table, strings.Join(names, ", "), strings.Join(rows, ",\n    ")))
		}
	}

	statements = append(statements, definitions(`'index', 'view', 'trigger'`)...)
	return "\n" + strings.Join(statements, ";\n\n") + ";\n"
}
