package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	sqlite3 "modernc.org/sqlite"
)

// closeTimeout limits the wait for connections that are still in use when their pool closes.
const closeTimeout = 5 * time.Second

// openPool is sql.Open, but connections cache their statements, and the pool's Close waits for them.
// database/sql may open and close them in the background after a query was cancelled. The last one
// checkpoints the write-ahead log, which must happen before the data directory is unlocked or the
// process exits.
func openPool(uri string) (*sql.DB, error) {
	inner, err := sqlite3.NewConnector(uri)
	if err != nil {
		return nil, err
	}

	c := &waitingConnector{Connector: inner}
	c.pool = sql.OpenDB(c)
	return c.pool, nil
}

type waitingConnector struct {
	driver.Connector
	pool *sql.DB
}

// Connect implements driver.Connector.
func (c *waitingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &cachingConn{conn.(driverConn), make(map[string]statement)}, nil
}

// Close is the last step of the pool's Close. A timeout is not an error, because the log then
// remains, and the next Open reads it.
func (c *waitingConnector) Close() error {
	deadline := time.Now().Add(closeTimeout)
	for c.pool.Stats().OpenConnections > 0 && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond) // database/sql has no event for this
	}
	return nil
}
