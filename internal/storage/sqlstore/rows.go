package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"keyward/internal/base/fault"
)

// queryer is implemented by reader, transaction and *sql.Tx.
type queryer interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// scanner is implemented by *sql.Row and *sql.Rows.
type scanner interface{ Scan(dest ...any) error }

// queryAll runs a query, and reads all its rows with scan.
func queryAll[T any](ctx context.Context, from queryer, scan func(scanner) (T, error), query string, args ...any) ([]T, error) {
	rows, err := from.QueryContext(ctx, query, args...)
	return collect(rows, err, scan)
}

// collect reads all rows with scan.
func collect[T any](rows *sql.Rows, err error, scan func(scanner) (T, error)) (all []T, _ error) {
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err, below, reports errors
	for rows.Next() {
		one, err := scan(rows)
		if err != nil && rows.Err() == nil {
			err = damaged{err}
		}
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, rows.Err()
}

// scanValue reads a row of one column.
func scanValue[T any](row scanner) (value T, err error) {
	err = row.Scan(&value)
	return value, err
}

// damaged is fault.ErrDamaged with the text of its cause.
type damaged struct{ error }

func (d damaged) Unwrap() []error { return []error{d.error, fault.ErrDamaged} }

// asNotFound replaces sql.ErrNoRows with fault.ErrNotFound.
func asNotFound(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return fault.ErrNotFound
	}
	return err
}

// millis returns a time as it is stored. The zero time is 0.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func fromMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
