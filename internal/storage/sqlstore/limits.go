package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"keyward/internal/api/operation"
)

// Limits are time limits for a database that may hang. Zero means no limit.
type Limits struct {
	// Read limits each query outside of changes, and the beginning of each change. Both include the wait for a connection.
	Read time.Duration
	// Change limits each try of a change after its beginning, including the commit.
	Change time.Duration
	// Hold may delay a query outside of changes, before it takes a connection and before its limit begins. It may be nil.
	Hold func(ctx context.Context, query string)
}

// errSlow is the cause of contexts that end because of a limit.
var errSlow = errors.New("the database did not respond in time")

// errCachesOnly is returned for the queries and changes of calls in grace.
var errCachesOnly = errors.New("requests in degraded mode cannot use the database")

// change returns the context of a try of a change, which ends unless begun is called in time. end releases its resources.
func (l Limits) change(ctx context.Context) (limited context.Context, begun, end func()) {
	if l.Read == 0 {
		return ctx, func() {}, func() {}
	}
	limited, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(l.Read, func() { cancel(errSlow) })
	return limited, func() { timer.Reset(l.Change) }, func() {
		timer.Stop()
		cancel(nil)
	}
}

// explainSlow returns the cause of the context's end instead of err, if that was a limit.
func explainSlow(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == errSlow {
		return fmt.Errorf("%w: %w", errSlow, err)
	}
	return err
}

// reader runs queries outside of changes.
type reader struct {
	*sql.DB
	db    *DB
	limit time.Duration
	hold  func(ctx context.Context, query string)
}

// limited returns a context for one query. Its rows must be read before it ends.
func (r reader) limited(ctx context.Context, query string) context.Context {
	if operation.CachesOnly(ctx) {
		ended, cancel := context.WithCancelCause(ctx)
		cancel(errCachesOnly)
		return ended
	}
	if r.hold != nil {
		r.hold(ctx, query)
	}
	if r.limit == 0 {
		return ctx
	}
	ctx, cancel := context.WithCancelCause(ctx)
	time.AfterFunc(r.limit, func() { cancel(errSlow) })
	return ctx
}

// QueryContext implements queryer.
func (r reader) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	ctx = r.limited(ctx, query)
	rows, err := r.DB.QueryContext(ctx, query, args...)
	return rows, explainSlow(ctx, err)
}

// QueryRowContext implements queryer.
func (r reader) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return r.DB.QueryRowContext(r.limited(ctx, query), query, args...)
}

func (r reader) verifier(ctx context.Context) verifier { return r.db.newVerifier(ctx) }
