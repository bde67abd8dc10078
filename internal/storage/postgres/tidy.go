package postgres

import (
	"context"
	"database/sql"
)

// Tidy removes nodes that have not looked at the log of changes for a minute, changes that all others have seen, and requests to the machines of
// HSMs whose senders have died. The number of a removed node's last batch stays for 30 days, because its journal may still arrive.
func (n *Node) Tidy(ctx context.Context) error {
	return n.Change(ctx, nil, func(tx *sql.Tx) error {
		if err := removeSilentNodes(ctx, tx); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM node_batch WHERE removed < clock_timestamp() - interval '30 days'`); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM hsm_call WHERE sent < clock_timestamp() - interval '10 minutes'`); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM lease WHERE name LIKE 'clock:%' AND holder NOT IN (SELECT id FROM node)`); err != nil {
			return err
		}
		// PostgreSQL 14 has no min(xid8).
		_, err := tx.ExecContext(ctx, `DELETE FROM change_log WHERE xid < (SELECT horizon FROM node ORDER BY horizon LIMIT 1)`)
		return err
	})
}

// removeSilentNodes gives a node of an older release time to reconnect first. After a database outage,
// all nodes look silent, and an upgrade that finished at that moment would shut healthy ones out.
func removeSilentNodes(ctx context.Context, tx *sql.Tx) error {
	const silent = `seen < clock_timestamp() - interval '1 minute'`

	_, err := tx.ExecContext(ctx, `UPDATE node SET overdue = clock_timestamp()
		WHERE `+silent+` AND schema < ? AND (overdue IS NULL OR overdue < seen)`, newestMigration)
	if err != nil {
		return err
	}

	_, err = tx.ExecContext(ctx, `DELETE FROM node
		WHERE `+silent+` AND (schema >= ? OR overdue < clock_timestamp() - interval '30 s')`, newestMigration)
	return err
}
