package postgres

import (
	"context"
	"time"
)

// Now returns the time of the database's server.
func (n *Node) Now(ctx context.Context) (now time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	err = n.read.QueryRowContext(ctx, `SELECT clock_timestamp()`).Scan(&now)
	return now, err
}

// agreementLasts is how long other nodes see a call of AgreeWithClock.
const agreementLasts = 15 * time.Second

// AgreeWithClock stores that this node has the same time as the server. The record is a row among the leases, which Tidy removes.
func (n *Node) AgreeWithClock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	_, err := n.engine.control.ExecContext(ctx, `INSERT INTO lease (name, holder, token, until)
		VALUES (?, ?, 1, clock_timestamp() + ? * interval '1 second')
		ON CONFLICT (name) DO UPDATE SET until = excluded.until`, "clock:"+n.ID, n.ID, agreementLasts.Seconds())
	return err
}

// Outvoted reports whether other nodes have just called AgreeWithClock, and are at least half of the live nodes. A smaller number may share
// a wrong clock with the server. A jump of the server's clock, forward or back, ends the agreement.
func (n *Node) Outvoted(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	var others, agreeing int
	err := n.read.QueryRowContext(ctx, `SELECT count(*), count(lease.name) FROM node
		LEFT JOIN lease ON lease.name = 'clock:' || node.id AND until BETWEEN clock_timestamp() AND clock_timestamp() + ?2 * interval '1 second'
		WHERE node.id <> ?1 AND seen > clock_timestamp() - ?2 * interval '1 second'`, n.ID, agreementLasts.Seconds()).Scan(&others, &agreeing)
	return 2*agreeing >= others+1, err
}
