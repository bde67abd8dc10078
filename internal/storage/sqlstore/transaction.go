package sqlstore

import (
	"context"
	"database/sql"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// transaction is a running change. It exists only during the change, so it can store the context.
type transaction struct {
	ctx       context.Context
	tx        *sql.Tx
	db        *DB
	operation string // see ChangeLog.Add
	replaced  *[]record
	verifies  verifier
	secret    *rootkey.SecretID // the result of currentSecret, or zero
}

func (t transaction) verifier(context.Context) verifier { return t.verifies }

// record is a record in the ChangeLog.
type record struct{ kind, ref string }

// Replaces is part of the Tx of several services.
func (t transaction) Replaces(kind, ref string) error {
	*t.replaced = append(*t.replaced, record{kind, ref})
	return t.db.log.Add(t.ctx, t.tx, kind, ref, t.operation)
}

// QueryContext implements queryer. Statements end with the transaction, whatever context the caller has.
func (t transaction) QueryContext(_ context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.tx.QueryContext(t.ctx, query, args...)
}

// QueryRowContext implements queryer.
func (t transaction) QueryRowContext(_ context.Context, query string, args ...any) *sql.Row {
	return t.tx.QueryRowContext(t.ctx, query, args...)
}

func (t transaction) exec(query string, args ...any) error {
	_, err := t.tx.ExecContext(t.ctx, query, args...)
	return err
}

// insert runs an INSERT of one row. It returns fault.ErrExists if a value that must be unique is taken. The transaction can
// continue after that, which PostgreSQL allows only if the statement itself succeeds.
func (t transaction) insert(query string, args ...any) error {
	if err := requireStorable(args...); err != nil {
		return err
	}
	return t.changeOne(fault.ErrExists, query+` ON CONFLICT DO NOTHING`, args...)
}

// swap runs an UPDATE or DELETE whose WHERE clause contains the version that was read. It returns fault.ErrConflict if the record
// has another version.
func (t transaction) swap(query string, args ...any) error {
	return t.changeOne(fault.ErrConflict, query, args...)
}

// modify runs an UPDATE or DELETE of a record without a version. It returns fault.ErrNotFound if there is no record.
func (t transaction) modify(query string, args ...any) error {
	return t.changeOne(fault.ErrNotFound, query, args...)
}

// changeOne runs a statement, and returns unchanged if it changes nothing.
func (t transaction) changeOne(unchanged error, query string, args ...any) error {
	result, err := t.tx.ExecContext(t.ctx, query, args...)
	if err != nil {
		if t.db.engine.Duplicate(err) {
			return fault.ErrExists
		}
		return err
	}
	n, err := result.RowsAffected()
	if err == nil && n == 0 {
		return unchanged
	}
	return err
}
