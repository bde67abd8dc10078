//go:build long

package postgres

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/sqlstore"
)

// TestThereAndBack copies rows of all tables from SQLite to PostgreSQL and back. A new table or column that only one database has, or whose
// rows get lost, fails it.
func TestThereAndBack(t *testing.T) {
	original := sqlitetest.Create(t, t.TempDir())
	write(t, original, fillAll)
	url := postgrestest.Database(t, "")
	target := Target{URL: url, Settings: map[string][]byte{"root key": []byte("sealed")}, Mark: "mark"}
	for range 2 { // as if the first restore had been interrupted after its commit
		if err := target.Fill(t.Context(), original); err != nil {
			t.Fatal(err)
		}
		if err := target.RequireEmpty(t.Context(), []byte("value 2")); !errors.Is(err, ErrNotEmpty) {
			t.Errorf("a database that another restore has filled: %v", err)
		}
	}
	back := filepath.Join(t.TempDir(), "back.db")
	if _, err := (Source{URL: url}).Copy(t.Context(), back, time.Time{}); err != nil {
		t.Fatal(err)
	}
	before, after := sqlitetest.Rows(t, original), sqlitetest.Rows(t, back)
	for table, rows := range before {
		if len(rows) < 2 {
			t.Errorf("the table %s has no rows to copy", table)
		}
		if !slices.Equal(rows, after[table]) {
			t.Errorf("%s:\n%s\nbecame\n%s", table, strings.Join(rows, "\n"), strings.Join(after[table], "\n"))
		}
	}
	node, err := Join(t.Context(), url, NodeOptions{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if !must(node.UpgradeFinished(t.Context())) {
		t.Error("the restored database admits the last release")
	}
	if work, err := node.Leases().Take(t.Context(), []string{"keys"}); err != nil || len(work) != 1 {
		t.Errorf("a node cannot do background work: %v, %v", work, err)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	compareColumns(t, conn, original)
	if oldest := must(sqlite.ReadSetting(t.Context(), back, "oldest schema")); string(oldest) != fmt.Sprint(newestMigration) {
		t.Errorf("the copy admits releases from schema %s on", oldest)
	}
	var next int64
	if err := conn.QueryRow(t.Context(), `INSERT INTO audit_batch (events, after) VALUES ('', 0) RETURNING seq`).Scan(&next); err != nil || next != 10 {
		t.Errorf("the next row has the number %d, %v", next, err)
	}
}

// TestCopyTextWithoutPlace copies a text that only SQLite can store.
func TestCopyTextWithoutPlace(t *testing.T) {
	original := sqlitetest.Create(t, t.TempDir())
	write(t, original, fillAll)
	write(t, original, func(t *testing.T, db *sql.DB) {
		if _, err := db.Exec(`UPDATE kms_key SET description = 'a' || char(0) WHERE id = 'value 2'`); err != nil {
			t.Fatal(err)
		}
	})
	url := postgrestest.Database(t, "")
	err := Target{URL: url, Mark: "mark"}.Fill(t.Context(), original)
	if err == nil || !strings.Contains(err.Error(), "U+0000, which is in the description of value 2") {
		t.Error(err)
	}
	if _, err := OpenReadOnly(t.Context(), url); !errors.Is(err, sqlstore.ErrEmpty) {
		t.Errorf("the database that could not be filled: %v", err)
	}
}

func write(t *testing.T, path string, change func(*testing.T, *sql.DB)) {
	t.Helper()
	db, err := sql.Open("sqlite", sqlite.URI(path, ""))
	if err != nil {
		t.Fatal(err)
	}
	change(t, db)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// allowed has values of columns that cannot have any.
var allowed = map[string]string{
	"iam_entity.kind": "user", "iam_entity.attached": `["arn"]`, "iam_entity.groups": "null", "trail_file.kind": "log", "access_key.status": "Active", "key_store.state": "FAILED",
}

// fillAll inserts two rows into each table. All texts of a row are equal, and so all foreign keys have their rows.
func fillAll(t *testing.T, db *sql.DB) {
	tables, err := sqlite.Tables(t.Context(), db)
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range tables {
		for n := 1; n <= 2; n++ {
			var values []any
			for _, column := range table.Columns {
				var kind string
				if err := db.QueryRow(`SELECT type FROM pragma_table_info(?) WHERE name = ?`, table.Name, column).Scan(&kind); err != nil {
					t.Fatal(err)
				}
				text := fmt.Sprint("value ", n)
				switch value, special := allowed[table.Name+"."+column]; {
				case special:
					values = append(values, value)
				case kind == "INTEGER":
					values = append(values, n)
				case kind == "BLOB":
					values = append(values, []byte(text))
				default:
					values = append(values, text)
				}
			}
			if table.Name == "setting" {
				values[0] = []string{"mark", "text ' \" \\ \n é 🔑"}[n-1]
			}
			_, err := db.Exec(`INSERT INTO `+table.Name+` (`+strings.Join(table.Columns, ", ")+`) VALUES (?`+strings.Repeat(", ?", len(values)-1)+`)`, values...)
			if err != nil {
				t.Fatalf("%s: %v", table.Name, err)
			}
		}
	}
	if _, err := db.Exec(`UPDATE sqlite_sequence SET seq = 9 WHERE name = 'audit_batch'; UPDATE backup SET body = '' WHERE id = 'value 1';
		UPDATE backup_part SET data = x'' WHERE id = 'value 1'; UPDATE backup_part SET data = x'00ff' WHERE id = 'value 2'`); err != nil {
		t.Fatal(err)
	}
	var segment bytes.Buffer // copies leave out events that cannot be read
	line, w := []byte(`1 {"eventName":"Encrypt"}`+"\n"), gzip.NewWriter(&segment)
	_, err = w.Write(line)
	if err = errors.Join(err, w.Close()); err == nil {
		_, err = db.Exec(`UPDATE audit_batch SET events = ?1; UPDATE trail_segment SET count = 1, parts = x'0002', data = ?2`, line, segment.Bytes())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// compareColumns checks that only nodes have tables and columns that no copy has.
func compareColumns(t *testing.T, conn *pgx.Conn, path string) {
	t.Helper()
	rows, err := conn.Query(t.Context(), `SELECT table_name || '.' || column_name FROM information_schema.columns
		WHERE table_schema = 'public' AND is_generated = 'NEVER' AND NOT table_name = ANY ($1)`, uncopied)
	if err != nil {
		t.Fatal(err)
	}
	there, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"audit_batch.used", "session.xid", "audit_packed.id", "kms_usage_tracking.id"}
	write(t, path, func(t *testing.T, db *sql.DB) {
		tables, err := sqlite.Tables(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		for _, table := range tables {
			for _, column := range table.Columns {
				want = append(want, table.Name+"."+column)
			}
		}
	})
	slices.Sort(want)
	slices.Sort(there)
	if !slices.Equal(there, want) {
		t.Errorf("PostgreSQL has the columns\n%q\nand SQLite\n%q", there, want)
	}
}

// TestCopyBesideOtherTables copies a database whose schema also has tables that keyward's role may not read.
func TestCopyBesideOtherTables(t *testing.T) {
	postgrestest.Shared(t).Execute(t, "DO $$ BEGIN CREATE ROLE tenant LOGIN; EXCEPTION WHEN duplicate_object THEN END $$")
	url := postgrestest.Database(t, "")
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	_, err = conn.Exec(t.Context(), `GRANT CREATE ON SCHEMA public TO tenant;
		CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY, text text);
		CREATE TABLE "Order Lines" (id bigint GENERATED ALWAYS AS IDENTITY);
		ALTER TABLE orders ALTER text SET STORAGE EXTERNAL; -- not compressed
		INSERT INTO orders (text) VALUES (repeat('x', 8000000))`)
	if err != nil {
		t.Fatal(err)
	}
	source := Source{URL: strings.Replace(url, "user=postgres", "user=tenant", 1)}
	open(t, source.URL)
	if _, err := source.Copy(t.Context(), filepath.Join(t.TempDir(), "copy.db"), time.Time{}); err != nil {
		t.Error(err)
	}
	if size, err := source.Size(t.Context(), time.Time{}); err != nil || size == 0 || size >= 8000000 {
		t.Errorf("a copy would have %d bytes: %v", size, err)
	}
}
