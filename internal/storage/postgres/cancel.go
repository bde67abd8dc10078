package postgres

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

// When pgx interrupts a query, it returns at once. In the background, it sends a cancel request over a new connection, waits for the answer,
// and then closes both connections. PgBouncer 1.18.0 and 1.19.0 can crash if the process exits before that answer
// (https://github.com/pgbouncer/pgbouncer/issues/801).

const (
	// finishTime is how long a query may go on after its context was cancelled.
	finishTime = time.Second
	// exitTime limits AwaitConnections.
	exitTime = 2 * time.Second
)

// finisher lets a query finish after its context was cancelled, so that stopping a goroutine causes no cancel request. A query
// whose context ends at a time limit is interrupted at once.
type finisher struct{ conn net.Conn }

func newFinisher(c *pgconn.PgConn) ctxwatch.Handler { return finisher{c.Conn()} }

// noQuery is the key of a value in the context of a wait for notifications. pgx interrupts such a wait without a cancel request.
type noQuery struct{}

// HandleCancel implements ctxwatch.Handler.
func (f finisher) HandleCancel(ctx context.Context) {
	end := time.Now()
	if errors.Is(context.Cause(ctx), context.Canceled) && ctx.Value(noQuery{}) == nil { // time limits have other causes
		end = end.Add(finishTime)
	}
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(end) {
		end = deadline
	}
	_ = f.conn.SetDeadline(end) // fails only if the connection is closed
}

// HandleUnwatchAfterCancel implements ctxwatch.Handler.
func (f finisher) HandleUnwatchAfterCancel() { _ = f.conn.SetDeadline(time.Time{}) }

// AwaitConnections waits until all connections of this process to PostgreSQL are closed, so that no cancel request is under way. It gives up
// after two seconds. Call it just before the process exits: later connections are refused.
func AwaitConnections() {
	select {
	case <-sockets.drain():
	case <-time.After(exitTime):
	}
}

// sockets counts the connections of this process, including the connections for cancel requests.
var sockets = socketCount{drained: make(chan struct{})}

type socketCount struct {
	mu       sync.Mutex // guards open and draining
	open     int        // includes connections that are being opened
	draining bool
	drained  chan struct{} // closed when none is open while draining
}

var errExiting = errors.New("the process is exiting")

// counted returns dial, but counts each connection until it is closed.
func (s *socketCount) counted(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if !s.add() {
			return nil, errExiting
		}
		conn, err := dial(ctx, network, address)
		if err != nil {
			s.remove()
			return nil, err
		}
		return &countedConn{conn, sync.OnceFunc(s.remove)}, nil
	}
}

// add counts a connection, unless drained is closed.
func (s *socketCount) add() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining && s.open == 0 {
		return false
	}
	s.open++
	return true
}

func (s *socketCount) remove() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	if s.draining && s.open == 0 {
		close(s.drained)
	}
}

// drain returns a channel that is closed once no connection is open.
func (s *socketCount) drain() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.draining && s.open == 0 {
		close(s.drained)
	}
	s.draining = true
	return s.drained
}

type countedConn struct {
	net.Conn
	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}
