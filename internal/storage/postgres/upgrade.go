package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"keyward/internal/nodes/lease"
	"keyward/internal/storage/sqlstore"
)

// OlderNode is a node of an older release that may still serve requests. A node that has stopped
// responding keeps its row until Tidy removes it, which is never during its grace period.
type OlderNode struct {
	Name    string
	Release string
}

// OlderNodes returns the nodes that FinishUpgrade waits for.
func (n *Node) OlderNodes(ctx context.Context) ([]OlderNode, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()

	return olderNodes(ctx, n.read)
}

func olderNodes(ctx context.Context, from queryer) (all []OlderNode, _ error) {
	rows, err := from.QueryContext(ctx, `SELECT coalesce(trial::json ->> 'node', id), release
		FROM node WHERE schema < ? ORDER BY 1`, newestMigration)
	if err != nil {
		return nil, fmt.Errorf("listing the nodes of older releases: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err reports errors

	for rows.Next() {
		var node OlderNode
		if err := rows.Scan(&node.Name, &node.Release); err != nil {
			return nil, err
		}
		all = append(all, node)
	}
	return all, rows.Err()
}

// FinishUpgrade shuts older releases out, unless one of their nodes may still serve. It reports
// whether this call has done so.
func (n *Node) FinishUpgrade(ctx context.Context) (finished bool, _ error) {
	if done, err := n.UpgradeFinished(ctx); done || err != nil {
		return false, err
	}
	if older, err := n.OlderNodes(ctx); len(older) > 0 || err != nil { // spares the lock
		return false, err
	}

	// The lock must precede the snapshot, which then has all nodes that the trigger node_admitted has
	// let in. Checking a lease would take the snapshot first.
	ctx = lease.Without(ctx)
	err := n.Change(ctx, nil, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, `LOCK TABLE setting IN EXCLUSIVE MODE`); err != nil {
			return err
		}

		older, err := olderNodes(ctx, tx)
		finished = err == nil && len(older) == 0
		if !finished {
			return err
		}
		return sqlstore.ShutOutOlderReleases(ctx, tx, newestMigration)
	})
	if err != nil {
		return false, fmt.Errorf("finishing the upgrade: %w", err)
	}
	return finished, nil
}

// ErrNodesTooOld is returned by Join before it has migrated the database.
var ErrNodesTooOld = errors.New("a node that is too old for a rolling upgrade was running in the last 20 seconds, " +
	"or is in its grace period; stop all nodes, and then start the new version")

// requireRollingUpgrade returns ErrNodesTooOld if a node of 0.7.0 or older may serve. Their IDs are
// not those of newNodeID. Nothing in the database tells 0.8.0 to 0.11.0 apart.
func requireRollingUpgrade(ctx context.Context, db *sql.DB) error {
	const tooOld = `FROM node WHERE substr(id, 15, 1) <> '8'`

	_, err := db.ExecContext(ctx, `DELETE `+tooOld+` AND seen < clock_timestamp() - interval '20 s'`)
	if err != nil {
		return fmt.Errorf("removing stopped nodes: %w", err)
	}

	var found bool
	if err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT `+tooOld+`)`).Scan(&found); err != nil {
		return fmt.Errorf("listing the nodes: %w", err)
	}
	if found {
		return ErrNodesTooOld
	}
	return nil
}
