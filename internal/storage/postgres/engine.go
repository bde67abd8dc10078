package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/base/fault"
)

// SQLSTATE codes (PostgreSQL documentation, "PostgreSQL Error Codes").
const (
	protocolViolation     = "08P01"
	featureNotSupported   = "0A000"
	invalidCharacter      = "22021"
	untranslatable        = "22P05"
	uniqueViolation       = "23505"
	readOnlyTransaction   = "25006"
	invalidPassword       = "28P01"
	serializationFailure  = "40001"
	deadlockDetected      = "40P01"
	insufficientPrivilege = "42501"
	undefinedObject       = "42704"
	undefinedFunction     = "42883"
	duplicateTable        = "42P07"
	duplicateObject       = "42710"
	diskFull              = "53100"
	tooManyConnections    = "53300"
	wrongServerState      = "55000"
	lockNotAvailable      = "55P03"
	adminShutdown         = "57P01"
)

// engine implements sqlstore.Engine.
type engine struct {
	lock  *lock
	write *sql.DB
}

// Commit implements sqlstore.Engine.
func (e engine) Commit(ctx context.Context, tx *sql.Tx) error {
	id, err := transactionID(ctx, tx)
	if err != nil {
		return err
	}
	if err = tx.Commit(); err != nil && !isAnswer(err) {
		err = awaitOutcome(ctx, id, err, func(ctx context.Context) (string, error) { return e.status(ctx, id) })
	}
	if err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	return nil
}

// Conflict implements sqlstore.Engine.
func (engine) Conflict(err error) bool {
	code := sqlState(err)
	return code == serializationFailure || code == deadlockDetected || errors.Is(err, errRolledBack)
}

// Duplicate implements sqlstore.Engine.
func (engine) Duplicate(err error) bool { return sqlState(err) == uniqueViolation }

// Explain implements sqlstore.Engine.
func (engine) Explain(err error) error {
	switch sqlState(err) {
	case invalidCharacter:
		return fmt.Errorf("%w: %w", fault.ErrUnstorableText, err)
	case untranslatable:
		return fault.New("ValidationException", "The request contains a character that the database cannot store, because its encoding is not UTF8.").Because(err)
	case diskFull:
		return fmt.Errorf("the database server's disk is full, and requests will fail until you free some space: %w", err)
	default:
		return err
	}
}

// Close implements sqlstore.Engine.
func (e engine) Close() error { return e.lock.release() }

// sqlState returns the code of an error that the server reported, or "" for other errors.
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
