package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/base/delay"
)

// A connection can break after the server has received COMMIT and before its answer arrives. Only the server knows then whether the
// transaction was committed.

const (
	// outcomeTime limits how long a caller waits for the outcome of its transaction.
	outcomeTime = 2 * time.Second
	// outcomePause is the time between two questions.
	outcomePause = 10 * time.Millisecond
)

// errRolledBack means that the connection broke before the transaction was committed.
var errRolledBack = errors.New("the transaction was rolled back")

// transactionID returns the number of a transaction.
func transactionID(ctx context.Context, tx *sql.Tx) (id string, err error) {
	if err = tx.QueryRowContext(ctx, `SELECT pg_current_xact_id()::text`).Scan(&id); err != nil {
		return "", fmt.Errorf("reading the number of a transaction: %w", err)
	}
	return id, nil
}

// isAnswer reports whether the server has answered COMMIT with an error, so that the transaction is rolled back. A server that
// ends the connection (FATAL) may have committed before.
func isAnswer(err error) bool {
	answer, ok := errors.AsType[*pgconn.PgError](err)
	refused := ok && answer.SeverityUnlocalized == "ERROR"
	return refused || errors.Is(err, pgx.ErrTxCommitRollback)
}

// awaitOutcome returns nil if a transaction was committed, and errRolledBack if it was not. broken is the error of the commit. status
// returns PostgreSQL's word for the status, and "" if it must be asked again. The caller may have ended ctx, which also breaks the
// connection.
func awaitOutcome(ctx context.Context, id string, broken error, status func(context.Context) (string, error)) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outcomeTime)
	defer cancel()
	for {
		word, err := status(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("it is unknown whether transaction %s was committed: %w", id, errors.Join(broken, err))
		case word == "committed":
			return nil
		case word == "aborted":
			return fmt.Errorf("%w: %w", errRolledBack, broken)
		case !delay.Sleep(ctx, outcomePause):
			return fmt.Errorf("it is unknown whether transaction %s was committed, or it is still in progress: %w", id, broken)
		}
	}
}

// status returns PostgreSQL's word for the status of a transaction, or "" if the standby may lack it. It asks over the lock's connection,
// which is older than the transaction. After a crash or a failover of the server, that connection is broken, and another transaction may have
// the same number.
func (e engine) status(ctx context.Context, id string) (status string, err error) {
	if status, err = e.lock.status(ctx, id); err != nil || status != "committed" {
		return status, err
	}
	// The wait for the standby may have been cancelled, or ended with the connection. The acknowledgement of a later commit proves that the
	// standby has both. No call locks this row.
	const touch = `UPDATE goose_db_version SET is_applied = is_applied WHERE version_id = (SELECT max(version_id) FROM goose_db_version)`
	if known, err := changesRow(e.write.ExecContext(ctx, touch)); err != nil || !known {
		return "", nil
	}
	return status, nil
}

// status returns PostgreSQL's word for the status of a transaction. The end of ctx would break the connection, and with it the lock.
func (l *lock) status(ctx context.Context, id string) (status string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTime)
	defer cancel()
	return status, l.conn.QueryRow(ctx, `SELECT pg_xact_status($1::text::xid8)`, id).Scan(&status)
}
