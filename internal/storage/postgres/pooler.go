package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

var errPooler = errors.New("a connection pooler is running in transaction mode, " +
	"so locks are lost and two processes could use the database: connect to the database server directly, " +
	"or change the pooler's mode (PgBouncer: pool_mode = session)")

// poolerTries is how often requireSession compares connections. Other clients of the pooler may take the same ones in between.
const poolerTries = 10

// requireSession returns errPooler if conn does not keep its connection to the server between transactions.
func requireSession(ctx context.Context, config *pgx.ConnConfig, conn *pgx.Conn) (err error) {
	process, err := serverProcess(ctx, conn)
	if err != nil || process == conn.PgConn().PID() { // PgBouncer reports random numbers in all modes
		return err
	}
	other, err := anyServer{config: config}.open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, other.Close(context.WithoutCancel(ctx))) }()
	for range poolerTries {
		its, err := serverProcess(ctx, other)
		if err != nil {
			return err
		}
		now, err := serverProcess(ctx, conn)
		if err != nil {
			return err
		}
		if its == process || now != process {
			return errPooler
		}
	}
	return nil
}

// serverProcess returns the process ID of the server's side of a connection. It prepares no statement, which a pooler could lose.
func serverProcess(ctx context.Context, conn *pgx.Conn) (id uint32, err error) {
	if err := conn.QueryRow(ctx, `SELECT pg_backend_pid()`, pgx.QueryExecModeSimpleProtocol).Scan(&id); err != nil {
		return 0, fmt.Errorf("connecting to the database: %w", err)
	}
	return id, nil
}
