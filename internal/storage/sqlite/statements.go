package sqlite

import (
	"context"
	"database/sql/driver"
	"regexp"
)

// maxStatements limits the compiled statements of a connection, because some texts depend on the
// number of their parameters.
const maxStatements = 128

// cacheable matches the statements that only read or change rows. A PRAGMA can take effect when it is
// compiled, and changes of the schema run only once.
var cacheable = regexp.MustCompile(`^\s*(SELECT|INSERT|UPDATE|DELETE|WITH)\b`)

// driverConn has the methods of the driver's connections that database/sql uses.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

type statement interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// cachingConn compiles each statement only once. SQLite recompiles it if the schema changes.
// database/sql never uses a connection or its rows concurrently, so there is no lock.
type cachingConn struct {
	driverConn
	idle map[string]statement // by text; a statement is absent while it runs or has open rows
}

// take returns a compiled statement for exclusive use, or nil if the query is not cacheable.
func (c *cachingConn) take(ctx context.Context, query string) (statement, error) {
	if s := c.idle[query]; s != nil {
		delete(c.idle, query)
		return s, nil
	}
	if !cacheable.MatchString(query) {
		return nil, nil
	}

	s, err := c.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	return s.(statement), nil
}

// release keeps a statement for the next use. A full cache evicts an arbitrary one.
func (c *cachingConn) release(query string, s statement) {
	if c.idle == nil || c.idle[query] != nil {
		discard(s)
		return
	}

	if len(c.idle) == maxStatements {
		for text, other := range c.idle {
			delete(c.idle, text)
			discard(other)
			break
		}
	}
	c.idle[query] = s
}

// discard ignores the error, which would only repeat that of the statement's last run.
func discard(s statement) { _ = s.Close() }

// ExecContext implements driver.ExecerContext.
func (c *cachingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.driverConn.ExecContext(ctx, query, args)
	}

	defer c.release(query, s)
	return s.ExecContext(ctx, args)
}

// QueryContext implements driver.QueryerContext.
func (c *cachingConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.driverConn.QueryContext(ctx, query, args)
	}

	rows, err := s.QueryContext(ctx, args)
	if err != nil {
		discard(s) // it may still have some of its arguments
		return nil, err
	}
	return &cachedRows{Rows: rows, conn: c, query: query, statement: s}, nil
}

// Close implements driver.Conn.
func (c *cachingConn) Close() error {
	for _, s := range c.idle {
		discard(s)
	}
	c.idle = nil
	return c.driverConn.Close()
}

// cachedRows returns its statement to the cache when it is closed.
type cachedRows struct {
	driver.Rows
	conn      *cachingConn
	query     string
	statement statement
}

// Close implements driver.Rows.
func (r *cachedRows) Close() error {
	err := r.Rows.Close()
	if r.statement != nil {
		r.conn.release(r.query, r.statement)
		r.statement = nil
	}
	return err
}
