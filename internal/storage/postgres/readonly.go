package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Administrators and managed services make a database read-only for maintenance, or when its disk is nearly full. A connection keeps the
// settings that its database and its user had when it was opened, so it can stay read-only after the database is writable again.

var errReadOnly = errors.New("the server is read-only: it is a standby, or default_transaction_read_only is on")

// forChanges returns a copy of config for connections that write. They are refused if they are read-only, and closed if they become so.
func forChanges(config *pgx.ConnConfig) *pgx.ConnConfig {
	config = config.Copy()
	addCheck(config, requireWritable)
	keep := config.OnPgError
	config.OnPgError = func(c *pgconn.PgConn, err *pgconn.PgError) bool {
		return err.Code != readOnlyTransaction && keep(c, err)
	}
	return config
}

// requireWritable is a check for addCheck.
func requireWritable(ctx context.Context, conn *pgconn.PgConn) error {
	err := pgconn.ValidateConnectTargetSessionAttrsReadWrite(ctx, conn)
	if errors.Is(err, pgconn.ErrReadOnlyConnection) {
		return errReadOnly
	}
	return err
}

// errEvicted marks the refusal of a connection that a pooler had opened earlier. Its next connection may be usable.
var errEvicted = errors.New("the pooler's connection was closed")

// evictRefused returns check, but also ends the server's process of a read-only connection to a primary if a pooler owns it. Otherwise the
// pooler would offer the same connection again, for an hour with PgBouncer's default server_lifetime.
func evictRefused(check pgconn.ValidateConnectFunc) pgconn.ValidateConnectFunc {
	if check == nil {
		return nil
	}
	return func(ctx context.Context, conn *pgconn.PgConn) error {
		refusal := check(ctx, conn)
		if !errors.Is(refusal, errReadOnly) && !errors.Is(refusal, pgconn.ErrReadOnlyConnection) {
			return refusal
		}
		// A pooler reports another process ID than the server.
		pooled, err := conn.Exec(ctx, fmt.Sprintf(`SELECT backend_start < clock_timestamp() - interval '1 s' FROM pg_stat_activity
			WHERE pid = pg_backend_pid() AND pid <> %d AND NOT pg_is_in_recovery()`, conn.PID())).ReadAll()
		if err != nil || len(pooled[0].Rows) == 0 {
			return refusal
		}
		_, err = conn.Exec(ctx, `SELECT pg_terminate_backend(pg_backend_pid())`).ReadAll()
		if old := string(pooled[0].Rows[0][0]) == "t"; old && sqlState(err) == adminShutdown {
			return fmt.Errorf("%w; %w", refusal, errEvicted)
		}
		return refusal
	}
}
