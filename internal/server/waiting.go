package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"keyward/internal/api/wire"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/base/delay"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/nodes/follow"
	"keyward/internal/storage/postgres"
)

// A node cannot start without its database, which has the root key. During an outage it waits, because service managers start a program
// that has ended several times only after minutes.

const (
	// startInterval is the time between the beginnings of two attempts to start.
	startInterval = time.Second
	// waitLogInterval is the time between two reports of the cause.
	waitLogInterval = 30 * time.Second
	// handOverTime limits how long requests to a waitingRoom delay the start.
	handOverTime = 100 * time.Millisecond
)

// startNode opens a node and its endpoint, and tries again while the database is unavailable.
// With NoInit, it also waits while the database is empty.
func startNode(ctx context.Context, c NodeConfig) (*node, error) {
	room := &waitingRoom{common: &c.Common}
	defer room.close()
	for reported := (time.Time{}); ; {
		began := time.Now()
		n, err := tryStart(ctx, c, room)
		empty := c.NoInit && errors.Is(err, installation.ErrNeverServed)
		if ctx.Err() != nil || !empty && !errors.Is(err, postgres.ErrUnavailable) {
			return n, err
		}
		if empty {
			err = errors.New(databaseEmpty)
		}
		room.empty.Store(empty)
		if err := room.open(ctx); err != nil {
			return nil, err
		}
		c.Progress("waiting for the database", 0)
		if time.Since(reported) >= waitLogInterval {
			c.Log.Warn("waiting for the database; the node tries again each second, and refuses calls meanwhile", "listen", room.port.Addr(), "error", err)
			reported = time.Now()
		}
		if !delay.Sleep(ctx, startInterval-time.Since(began)) {
			return nil, err
		}
	}
}

// tryStart is one attempt of startNode. It returns postgres.ErrUnavailable for an outage.
func tryStart(ctx context.Context, c NodeConfig, room *waitingRoom) (*node, error) {
	// Other errors of the probe recur below, with their context.
	if err := postgres.Probe(ctx, c.Database); errors.Is(err, postgres.ErrUnavailable) {
		return nil, err
	}
	c.Progress("opening the database", 0)
	n, err := openNode(ctx, c)
	if err == nil {
		if err = n.listen(ctx, room); err == nil {
			return n, nil
		}
		err = errors.Join(err, n.close())
	}
	switch {
	case errors.Is(err, postgres.ErrUnavailable):
		return nil, err
	case postgres.Interrupted(err), errors.Is(err, follow.ErrStale),
		errors.Is(err, context.Canceled) && ctx.Err() == nil: // the time limit of a query cancels it
		return nil, fmt.Errorf("%w: %w", postgres.ErrUnavailable, err)
	}
	// Other errors do not show their source: a seal in a KMS also has timeouts and broken connections.
	if outage := postgres.Probe(ctx, c.Database); errors.Is(outage, postgres.ErrUnavailable) {
		return nil, errors.Join(outage, err)
	}
	return nil, err
}

// waitingRoom is the endpoint of a node that waits for its database. It passes /healthz, and refuses everything else so that clients retry.
type waitingRoom struct {
	common *Common
	// port stays open between the room and the node's endpoint, so that it never refuses a connection. It is nil until one needs it.
	port   net.Listener
	server *httpserver.Server // nil unless the room is open
	empty  atomic.Bool        // the database responds, but has no installation
}

// open opens the room, unless it is open.
func (r *waitingRoom) open(ctx context.Context) error {
	if r.server != nil {
		return nil
	}
	config, err := r.tlsConfig()
	if err != nil {
		return err
	}
	l, err := r.listen(ctx)
	if err == nil {
		l, err = duplicate(l)
	}
	if err != nil {
		return err
	}
	l = r.common.trusted.Listener(l)
	if config != nil {
		l = tls.NewListener(l, config)
	}
	refuse := wire.Unavailable("This keyward node is starting and is waiting for its database. You can retry the request.")
	r.server = r.common.newServer(waitingRoutes(refuse, r.reason))
	limit, _ := r.common.maxConnections() // validate has checked it
	r.server.LimitConns(limit)
	r.server.Drain() // no client keeps a connection to the room
	go func(s *httpserver.Server) {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			r.common.Log.Error("serving health checks failed", "error", err)
		}
	}(r.server)
	return nil
}

// tlsConfig returns nil for plain HTTP. The ACME certificate and the installation's CA are in the database,
// so the room has only that of --tls-cert, or a placeholder.
func (r *waitingRoom) tlsConfig() (*tls.Config, error) {
	switch {
	case r.common.tlsFiles != nil:
		return tlsConfig(r.common.tlsFiles.Certificate), nil
	case !r.common.tls():
		return nil, nil
	}
	placeholder, err := endpointcert.Placeholder()
	return tlsConfig(func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return placeholder, nil }), err
}

func (r *waitingRoom) reason(context.Context) string {
	if r.empty.Load() {
		return databaseEmpty
	}
	return waitingForDatabase
}

func waitingRoutes(refuse http.Handler, reason func(context.Context) string) http.Handler {
	notReady := readiness(reason)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		httpserver.MarkAnonymous(w)
		switch r.URL.Path {
		case "/healthz":
			answerText(w, http.StatusOK, "ok\n")
		case "/readyz", "/readyz/hsms", "/metrics", "/console/":
			notReady(w, r)
		default:
			refuse.ServeHTTP(w, r)
		}
	})
}

// listen returns the node's port, which it opens if necessary.
func (r *waitingRoom) listen(ctx context.Context) (_ net.Listener, err error) {
	if r.port == nil {
		r.port, err = r.common.listen(ctx)
	}
	return r.port, err
}

// duplicate returns another listener of the same socket. Closing one leaves the other open.
func duplicate(l net.Listener) (net.Listener, error) {
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		return nil, fmt.Errorf("opening the endpoint: %w", err)
	}
	defer func() { _ = socket.Close() }() // the result has a copy of it
	return net.FileListener(socket)
}

// handOver closes the room, and leaves the port to the caller.
func (r *waitingRoom) handOver() {
	r.port = nil
	r.close()
}

// close closes the room and the port.
func (r *waitingRoom) close() {
	if r.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), handOverTime)
		defer cancel()
		_ = r.server.Shutdown(ctx) // its clients get a refusal or a closed connection, and retry after both
		r.server = nil
	}
	if r.port != nil {
		_ = r.port.Close() // nothing accepts its connections
	}
}
