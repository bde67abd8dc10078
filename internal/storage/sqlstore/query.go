package sqlstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// source is a reader or a transaction.
type source interface {
	queryer
	verifier(context.Context) verifier
}

// row is a row of a table as it is stored. Its values are int64, string or []byte, unless the schema was changed by hand.
type row struct {
	values []any
	proof  []byte
	oldest int   // see andOldestSecret
	beside []any // the values of layout.beside
}

// selectSQL returns the beginning of a query. Proofs are optional, because commands also read the databases of earlier releases.
func (l *layout) selectSQL(withProof bool) string {
	proof, oldest, besideProof := ", NULL", ", NULL", ""
	if withProof {
		proof, besideProof = ", proof", l.besideProof
	}
	if len(l.sealed) > 0 {
		oldest = andOldestSecret
	}
	return `SELECT ` + strings.Join(l.columns, ", ") + proof + oldest + l.beside + besideProof + ` FROM ` + l.name
}

// read returns the rows of a query that begins with selectSQL. It has given its connection back by then, because verifying a row may need one.
func (l *layout) read(ctx context.Context, from queryer, query string, args ...any) ([]row, error) {
	rows, err := from.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	names, _ := rows.Columns() // fails only for closed rows, which collect reports
	return collect(rows, nil, func(s scanner) (r row, err error) {
		values, into, n := make([]any, len(names)), make([]any, len(names)), len(l.columns)
		for i := range values {
			into[i] = &values[i]
		}
		if err := s.Scan(into...); err != nil {
			return r, err
		}
		r.values, r.beside = values[:n:n], values[n+2:]
		r.proof, _ = values[n].([]byte)
		r.oldest, err = oldestSecret(values[n+1])
		return r, err
	})
}

// open verifies a row and decodes it. A row that does not decode is corrupted, whatever its tag.
func (tb *table[T]) open(v verifier, r row, into *T) error {
	if err := v.require(tb.layout, r); err != nil {
		return err
	}
	// Repair commands read settings without checks, and must get past a malformed one.
	if tb.decode(r, into) != nil || (v.demands() && tb.isMalformedSetting(r)) {
		return v.reject(tb.layout, r)
	}
	if tb.finish == nil {
		return nil
	}
	return tb.finish(into, v, r)
}

// decode sets all fields whose columns it can read. It marks sealed values under an older secret, so that they do not open. Their
// records can still be listed, changed and deleted.
func (tb *table[T]) decode(r row, into *T) (failed error) {
	values := r.values
	if r.oldest > rootkey.FirstSecret.Number {
		values, failed = tb.mapSealed(values, func(sealed []byte) ([]byte, error) { return rootkey.Refuse(sealed, r.oldest), nil })
	}
	for i, f := range tb.fields(into) {
		if err := assign(f.at, values[i]); err != nil {
			failed = damaged{fmt.Errorf("reading the column %s of %v: %w", f.column, tb.nameOf(r), err)}
		}
	}
	return failed
}

// query selects records of a table.
type query[T any] struct {
	*table[T]
	asked []string // columns that must equal the first arguments
	rest  string   // follows the table's name
}

// by returns a query for the rows in which some columns, separated by commas, equal its first arguments. rest follows these conditions.
func (tb *table[T]) by(columns, rest string) query[T] {
	if columns == "" {
		return query[T]{tb, nil, ` WHERE TRUE` + rest}
	}
	asked := strings.Split(columns, ", ")
	return query[T]{tb, asked, ` WHERE ` + strings.Join(asked, " = ? AND ") + ` = ?` + rest}
}

// using makes SQLite use an index.
func (q query[T]) using(index string) query[T] {
	q.rest = ` INDEXED BY ` + index + q.rest
	return q
}

// requireAsked compares a row with the arguments. Whoever can change an index or a generated column can make the database return any genuine row.
func (q query[T]) requireAsked(r row, args []any) error {
	for i, column := range q.asked {
		original, isLowered := map[string]string{"name_key": "name", "url_key": "url"}[column]
		got := r.values[slices.Index(q.columns, cmp.Or(original, column))]
		if text, err := textOf(got); isLowered && err == nil {
			got = lower(string(text))
		}
		if want, err := storedForm(args[i]); err != nil || !bytes.Equal(appendValue(nil, got), appendValue(nil, want)) {
			return &fault.IntegrityError{Records: []fault.Record{q.nameOf(r).record()}}
		}
	}
	return nil
}

// run returns the records, and the number of rows. With fault.ErrNoProof, it still returns all other records.
func (q query[T]) run(ctx context.Context, from source, args []any) (all []*T, count int, _ error) {
	v := from.verifier(ctx)
	rows, err := q.read(ctx, from, q.selectSQL(v.demands())+q.rest, args...)
	if err != nil {
		return nil, 0, err
	}
	var corrupted []fault.Record
	for _, r := range rows {
		record := new(T)
		switch err := cmp.Or(q.open(v, r, record), q.requireAsked(r, args)); {
		case errors.Is(err, fault.ErrNoProof):
			corrupted = append(corrupted, fault.Corrupted(err)...)
		case err != nil:
			return nil, 0, err
		default:
			all = append(all, record)
		}
	}
	if len(corrupted) > 0 {
		return all, len(rows), &fault.IntegrityError{Records: corrupted}
	}
	return all, len(rows), nil
}

// one returns the only record, or fault.ErrNotFound.
func (q query[T]) one(ctx context.Context, from source, args ...any) (*T, error) {
	all, _, err := q.run(ctx, from, args)
	if err != nil || len(all) == 0 {
		return nil, cmp.Or(err, fault.ErrNotFound)
	}
	return all[0], nil
}

// all returns the intact records, and a *fault.IntegrityError if there are others.
func (q query[T]) all(ctx context.Context, from source, args ...any) ([]*T, error) {
	all, _, err := q.run(ctx, from, args)
	return all, err
}

// proved omits corrupted rows without an error. Use it only where omitting a row is the safe
// outcome: for display, for permissions such as grants, and for queues of work.
func (q query[T]) proved(ctx context.Context, from source, args ...any) ([]*T, error) {
	all, _, err := q.run(ctx, from, args)
	return all, fault.UnlessNoProof(err)
}

// page is proved for a query that ends with "LIMIT ?". It reads on for the rows that it leaves out, so that only the last page is short.
func (q query[T]) page(ctx context.Context, from source, limit int, args ...any) ([]*T, error) {
	for n := limit; ; n *= 2 {
		all, count, err := q.run(ctx, from, append(slices.Clip(args), n))
		if err = fault.UnlessNoProof(err); err != nil || len(all) >= limit || count < n {
			return all[:min(len(all), limit)], err
		}
	}
}

// byValue returns copies of records.
func byValue[T any](records []*T, err error) (all []T, _ error) {
	for _, r := range records {
		all = append(all, *r)
	}
	return all, err
}

// walk calls visit with all rows of a table, page by page. Other changes go on meanwhile. Without allProofs, rows have their proofs only if the
// verifier demands them.
func (db *DB) walk(ctx context.Context, l *layout, allProofs bool, visit func(verifier, []row) error) error {
	return l.walk(ctx, db.read, "", allProofs, visit)
}

// walk is DB.walk for the rows that meet a condition, which is empty or begins with AND.
func (l *layout) walk(
	ctx context.Context, from source, condition string, allProofs bool, visit func(verifier, []row) error,
) error {
	size := 200 // reading a page has a time limit, and other changes may have to wait while it is written
	if l == manifestTable.layout {
		size = 1 // lists all keys of a cluster, in up to some megabytes
	}
	for order, after := ">=", slices.Repeat([]any{""}, l.key); ; order = ">" {
		v := from.verifier(ctx)
		rest := fmt.Sprintf(` WHERE (%s) %s (%s)%s ORDER BY %[1]s LIMIT %[5]d`,
			l.keyColumns(), order, parameters(l.key), condition, size)
		page, err := l.read(ctx, from, l.selectSQL(allProofs || v.demands())+rest, after...)
		if err == nil && len(page) > 0 {
			err = visit(v, page)
		}
		if err != nil || len(page) < size {
			return err
		}
		after = page[len(page)-1].values[:l.key]
	}
}
