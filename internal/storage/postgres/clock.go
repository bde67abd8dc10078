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

// AgreeWithClock stores that this node has the same time as the server. The record is a row among the leases that any node may overwrite.
func (n *Node) AgreeWithClock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	_, err := n.engine.control.ExecContext(ctx, `INSERT INTO lease (name, holder, token, until)
		VALUES ('clock', ?, 1, clock_timestamp() + ? * interval '1 second')
		ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, until = excluded.until`, n.ID, agreementLasts.Seconds())
	return err
}

// OtherAgreesWithClock reports whether another node has just called AgreeWithClock. A jump of the server's clock, forward or back, ends
// the agreement.
func (n *Node) OtherAgreesWithClock(ctx context.Context) (agrees bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	err = n.read.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM lease WHERE name = 'clock' AND holder <> ?
		AND until BETWEEN clock_timestamp() AND clock_timestamp() + ? * interval '1 second')`, n.ID, agreementLasts.Seconds()).Scan(&agrees)
	return agrees, err
}
