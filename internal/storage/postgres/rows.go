package postgres

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"keyward/internal/storage/sqlite"
)

// Backups are SQLite files, whatever database the installation has. Their tables and columns have the same names as PostgreSQL's, and the
// same values.

// databaseSettings belong to a database and not to the installation in it, so no copy has them.
const databaseSettings = `'oldest schema', 'root key', 'database user'`

// where returns the condition for the rows of a table that copies have.
func where(t sqlite.Table) string {
	if t.Name == "setting" {
		return ` WHERE name NOT IN (` + databaseSettings + `)`
	}
	return ""
}

type queryer interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// tableRows reads rows of a table from either database. It implements pgx.CopyFromSource.
type tableRows struct {
	table   sqlite.Table
	rows    *sql.Rows
	row     []any // int64, string or []byte
	targets []any
	content content
	err     error
}

// content identifies the rows of a table, whatever their order.
type content struct {
	rows int64
	sum  [4]uint64 // of the rows' hashes
}

func readTable(ctx context.Context, db queryer, t sqlite.Table, condition string, args ...any) (*tableRows, error) {
	rows, err := db.QueryContext(ctx, `SELECT `+strings.Join(t.Columns, ", ")+` FROM `+t.Name+condition, args...)
	if err != nil {
		return nil, fmt.Errorf("reading the table %s: %w", t.Name, err)
	}
	r := &tableRows{table: t, rows: rows, row: make([]any, len(t.Columns)), targets: make([]any, len(t.Columns))}
	for i := range r.row {
		r.targets[i] = &r.row[i]
	}
	return r, nil
}

// Next reads the next row.
func (r *tableRows) Next() bool {
	if r.err != nil || !r.rows.Next() {
		return false
	}
	if r.err = r.rows.Scan(r.targets...); r.err == nil {
		r.content.add(r.row)
	}
	return r.err == nil
}

// Values returns the row.
func (r *tableRows) Values() ([]any, error) { return r.row, nil }

// Err returns the error that ended the rows.
func (r *tableRows) Err() error { return errors.Join(r.err, r.rows.Err()) }

// each calls do with each row, and returns the content of all.
func (r *tableRows) each(do func(row []any) error) (content, error) {
	for r.Next() {
		if r.err = do(r.row); r.err != nil {
			break
		}
	}
	err := errors.Join(r.Err(), r.rows.Close())
	if err != nil {
		err = fmt.Errorf("copying the table %s: %w", r.table.Name, err)
	}
	return r.content, err
}

func (c *content) add(row []any) {
	var text []byte
	for _, value := range row {
		switch v := value.(type) {
		case int64:
			text = binary.BigEndian.AppendUint64(append(text, 'i'), uint64(v))
		case string:
			text = append(binary.BigEndian.AppendUint64(append(text, 's'), uint64(len(v))), v...)
		case []byte:
			text = append(binary.BigEndian.AppendUint64(append(text, 'b'), uint64(len(v))), v...)
		default:
			text = fmt.Appendf(append(text, 'x'), "%T %v", v, v)
		}
	}
	hash := sha256.Sum256(text)
	for i := range c.sum {
		c.sum[i] += binary.BigEndian.Uint64(hash[8*i:])
	}
	c.rows++
}

// compare returns an error unless the table in db has the content.
func compare(ctx context.Context, db queryer, t sqlite.Table, want content) error {
	rows, err := readTable(ctx, db, t, where(t))
	if err != nil {
		return err
	}
	got, err := rows.each(func([]any) error { return nil })
	if err == nil && got != want {
		err = fmt.Errorf("the copy of table %s does not match the original in row count (%d, expected %d) or contents", t.Name, got.rows, want.rows)
	}
	return err
}
