package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"

	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// Target is an empty database in which an installation is restored.
type Target struct {
	URL string
	// Settings are stored in addition to the copy's settings.
	Settings map[string][]byte
	// Mark is the name of a setting in the copy, which has a random value. A database with the same value was filled by an interrupted restore,
	// and is emptied first.
	Mark string
	// DryRun rolls the copy back.
	DryRun bool
}

// ErrNotEmpty is returned for a database with an installation, or with what a start without a seal has left.
var ErrNotEmpty = errors.New("the database is not empty: it contains keyward tables")

// RequireEmpty returns ErrNotEmpty if the database has an installation. mark is the value of the setting Mark.
func (t Target) RequireEmpty(ctx context.Context, mark []byte) error {
	return t.change(ctx, func(tx *sql.Tx, _ *sql.Conn) error {
		_, err := t.isFilled(ctx, tx, mark)
		return err
	})
}

// Fill copies an SQLite database. All of it happens in one transaction: if the process is killed, the database stays as it was, and a
// program that opens it meanwhile finds no installation.
func (t Target) Fill(ctx context.Context, path string) error {
	return sqlite.Read(path, func(from *sql.DB) error {
		tables, err := sqlite.Tables(ctx, from)
		if err != nil {
			return err
		}
		var mark []byte
		if err := from.QueryRowContext(ctx, `SELECT value FROM setting WHERE name = ?`, t.Mark).Scan(&mark); err != nil {
			return err
		}
		return t.change(ctx, func(tx *sql.Tx, conn *sql.Conn) error {
			if err := t.prepare(ctx, tx, tables, mark); err != nil {
				return err
			}
			for _, table := range tables {
				if err := fillTable(ctx, tx, conn, from, table); err != nil {
					return err
				}
			}
			for name, value := range t.Settings {
				if _, err := tx.ExecContext(ctx, `INSERT INTO setting (name, value) VALUES ($1, $2)`, name, value); err != nil {
					return err
				}
			}
			return fillNumbers(ctx, tx, from)
		})
	})
}

// change runs do in a transaction. conn is the connection of tx.
func (t Target) change(ctx context.Context, do func(tx *sql.Tx, conn *sql.Conn) error) (err error) {
	config, err := parseURL(t.URL)
	if err != nil {
		return err
	}
	if err := requireTables(ctx, config); err != nil && !errors.Is(err, sqlstore.ErrEmpty) {
		return err
	}
	addSettings(config, noTimeouts)
	db := sql.OpenDB(anyServer{config: config})
	defer func() { err = errors.Join(err, db.Close()) }()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // without effect after the commit
	var free bool
	if err := tx.QueryRowContext(ctx, `SELECT pg_try_advisory_xact_lock($1)`, lockNumber).Scan(&free); err != nil {
		return err
	}
	if !free {
		return ErrInUse
	}
	if err := do(tx, conn); err != nil || t.DryRun {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	return conn.Raw(func(c any) error { return requireStandby(c.(*stdlib.Conn).Conn().PgConn(), nil) })
}

// isFilled reports whether an interrupted restore has filled the database. It returns ErrNotEmpty for any other installation.
func (t Target) isFilled(ctx context.Context, tx *sql.Tx, mark []byte) (filled bool, err error) {
	var there bool
	err = tx.QueryRowContext(ctx, `SELECT to_regclass('setting') IS NOT NULL`).Scan(&there)
	if err != nil || !there {
		return false, err
	}
	err = tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM setting WHERE name = $1 AND value = $2)`, t.Mark, mark).Scan(&filled)
	if err == nil && !filled {
		err = ErrNotEmpty
	}
	return filled, err
}

// uncopied are the tables of running nodes, their machines and migrations, and the tables that triggers fill.
var uncopied = []string{"node_batch", "node", "change_log", "server_run", "lease", "goose_db_version", "iam_list", "iam_list_length",
	"hsm_host", "hsm_place", "hsm_call", "hsm_report", "remains"}

// prepare creates empty tables.
func (t Target) prepare(ctx context.Context, tx *sql.Tx, tables []sqlite.Table, mark []byte) error {
	filled, err := t.isFilled(ctx, tx, mark)
	if err != nil {
		return err
	}
	if filled {
		names := slices.Clone(uncopied)
		for _, table := range tables {
			names = append(names, table.Name)
		}
		if _, err := tx.ExecContext(ctx, `DROP TABLE IF EXISTS `+strings.Join(names, ", ")); err != nil {
			return fmt.Errorf("cleaning up after an interrupted restore: %w", err)
		}
	}
	if err := sqlstore.CreateSchema(ctx, tx, goose.DialectPostgres, migrations); err != nil {
		return err
	}
	for _, table := range tables {
		if _, err := tx.ExecContext(ctx, `DELETE FROM `+table.Name+where(table)); err != nil { // what migrations have inserted
			return err
		}
	}
	return nil
}

// fillTable copies the rows of a table, and reads them again.
func fillTable(ctx context.Context, tx *sql.Tx, conn *sql.Conn, from *sql.DB, t sqlite.Table) error {
	rows, err := readTable(ctx, from, t, where(t))
	if err != nil {
		return err
	}
	err = conn.Raw(func(c any) error {
		_, err := c.(*stdlib.Conn).Conn().CopyFrom(ctx, pgx.Identifier{t.Name}, t.Columns, storable{rows})
		return err
	})
	if err = errors.Join(err, rows.rows.Close()); err != nil {
		return fmt.Errorf("copying the table %s: %w", t.Name, err)
	}
	return compare(ctx, tx, t, rows.content)
}

// storable returns an error for texts that PostgreSQL cannot store.
type storable struct{ *tableRows }

// Values implements pgx.CopyFromSource.
func (s storable) Values() ([]any, error) {
	for i, value := range s.row {
		if text, ok := value.(string); ok && strings.ContainsRune(text, 0) {
			id := s.row[max(0, slices.Index(s.table.Columns, "id"))]
			return nil, fmt.Errorf("PostgreSQL cannot store the character U+0000, which is in the %s of %v: change it in the original, and make another backup",
				s.table.Columns[i], id)
		}
		if text, ok := value.(string); ok && !utf8.ValidString(text) {
			return nil, fmt.Errorf("PostgreSQL cannot store the %s %.100q, which is not valid UTF-8: "+
				"change or delete that resource in the original, and make another backup", s.table.Columns[i], text)
		}
	}
	return s.row, nil
}

// fillNumbers continues the numbers of rows where the copy ended.
func fillNumbers(ctx context.Context, tx *sql.Tx, from *sql.DB) error {
	last := make(map[string]int64)
	rows, err := readTable(ctx, from, sqlite.Table{Name: "sqlite_sequence", Columns: []string{"name", "seq"}}, ` WHERE name <> 'goose_db_version' AND seq > 0`)
	if err == nil {
		_, err = rows.each(func(row []any) error {
			last[row[0].(string)] = row[1].(int64)
			return nil
		})
	}
	for _, table := range slices.Sorted(maps.Keys(last)) {
		if err != nil {
			break
		}
		_, err = tx.ExecContext(ctx, `SELECT setval(pg_get_serial_sequence($1, 'seq'), $2)`, table, last[table])
	}
	return err
}
