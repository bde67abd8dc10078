package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
)

// If a commit is cancelled while it waits for the synchronous standby, PostgreSQL reports success with a warning. The next failover may
// undo such a commit.

// errNoStandby is returned for commits that the standby may not have.
var errNoStandby = errors.New("the wait for the synchronous standby was cancelled")

// waitCancelled is a key of pgconn.PgConn.CustomData. It is set once the server has cancelled the wait of a commit.
const waitCancelled = "wait cancelled"

// noteCancelledWait implements pgconn.NoticeHandler. The text of the warning is in the server's language, and other warnings have the same
// SQLSTATE. SyncRepWaitForLSN sends no other notices (PostgreSQL's src/backend/replication/syncrep.c).
func noteCancelledWait(c *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == "SyncRepWaitForLSN" {
		c.CustomData()[waitCancelled] = true
	}
}

// awaitCommits makes commits of a new connection wait for the disks of the server and of its standby, whatever the user's and the database's
// settings are. It is a statement because poolers refuse or ignore settings in the request for a connection.
func awaitCommits(ctx context.Context, conn *pgconn.PgConn) error {
	_, err := conn.Exec(ctx, `SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') <> 'remote_apply'`).
		ReadAll()
	if err != nil {
		return fmt.Errorf("setting synchronous_commit: %w", err)
	}
	return nil
}

// requireStandby returns err, which is the result of a statement, or errNoStandby if the statement was a commit whose wait was cancelled.
func requireStandby(server *pgconn.PgConn, err error) error {
	const idle = 'I' // outside of a transaction
	if _, cancelled := server.CustomData()[waitCancelled]; !cancelled || server.TxStatus() != idle {
		return err
	}
	delete(server.CustomData(), waitCancelled)
	return cmp.Or(err, errNoStandby)
}
