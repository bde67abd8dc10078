package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/stdlib"

	"keyward/internal/nodes/lease"
)

// createLeases creates the table of leases. It is not a migration, because migrations need a lease.
func createLeases(ctx context.Context, db *sql.DB) error {
	var there bool
	if err := db.QueryRowContext(ctx, `SELECT to_regclass('lease') IS NOT NULL`).Scan(&there); err != nil || there {
		return err
	}
	_, err := db.ExecContext(ctx, `CREATE TABLE lease (
		name   TEXT COLLATE "C" PRIMARY KEY,
		holder TEXT NOT NULL,
		token  BIGINT NOT NULL, -- counts the holders: checked in every transaction of the work
		until  TIMESTAMPTZ NOT NULL
	) WITH (vacuum_truncate = false, toast.vacuum_truncate = false)`)
	switch sqlState(err) {
	case uniqueViolation, duplicateTable, duplicateObject: // another node was faster
		return nil
	}
	return err
}

// leases implements lease.Store.
type leases struct {
	db   *sql.DB
	node string
}

// Take implements lease.Store. Leases of other nodes are left out before ON CONFLICT would lock their rows.
func (l leases) Take(ctx context.Context, names []string) (tokens map[string]int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	rows, err := l.db.QueryContext(ctx, `INSERT INTO lease AS l (name, holder, token, until)
		SELECT name, ?1, 1, clock_timestamp() + ?2 * interval '1 second' FROM string_to_table(?3, ',') AS name
		WHERE NOT EXISTS (SELECT 1 FROM lease o WHERE o.name = name.name AND o.holder <> ?1 AND o.until > clock_timestamp())
		ORDER BY name
		ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, until = excluded.until,
			token = l.token + CASE WHEN l.holder = excluded.holder AND l.until > clock_timestamp() THEN 0 ELSE 1 END
		WHERE l.holder = excluded.holder OR l.until <= clock_timestamp()
		RETURNING name, token`, l.node, lease.Duration.Seconds(), strings.Join(names, ","))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	tokens = make(map[string]int64)
	for rows.Next() {
		var name string
		var token int64
		if err := rows.Scan(&name, &token); err != nil {
			return nil, err
		}
		tokens[name] = token
	}
	return tokens, rows.Err()
}

// Release implements lease.Store.
func (l leases) Release(ctx context.Context, all []lease.Lease) error {
	for _, one := range all {
		_, err := l.db.ExecContext(ctx, `UPDATE lease SET until = clock_timestamp() WHERE name = ? AND holder = ? AND token = ?`,
			one.Name, l.node, one.Token)
		if err != nil {
			return err
		}
	}
	return nil
}

// begin begins a transaction. If it makes changes for work under a lease, the lease must be valid, and cannot pass to another node before the
// transaction ends.
func begin(ctx context.Context, c *stdlib.Conn, o driver.TxOptions) (driver.Tx, error) {
	tx, err := c.BeginTx(ctx, o)
	if err != nil || o.ReadOnly {
		return tx, err
	}
	if err := lockLease(ctx, c); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}

// lockLease locks the lease of ctx, if it has one, until the transaction ends. It returns lease.ErrLost if another node has taken it.
func lockLease(ctx context.Context, c *stdlib.Conn) error {
	l, needed := lease.From(ctx)
	if !needed {
		return nil
	}
	valid, err := changesRow(c.ExecContext(ctx, `SELECT 1 FROM lease WHERE name = $1 AND token = $2 FOR SHARE`,
		[]driver.NamedValue{{Ordinal: 1, Value: l.Name}, {Ordinal: 2, Value: l.Token}}))
	if err == nil && !valid {
		err = fmt.Errorf("%s: %w", l.Name, lease.ErrLost)
	}
	return err
}
