// Package httpserver adds to net/http what a server needs among strangers and behind load balancers: a limit of connections that
// strangers cannot use up, a limit of log lines, and draining. It parses nothing, and knows nothing about AWS.
package httpserver

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"sync/atomic"
)

// Server serves HTTP on one listener.
type Server struct {
	http     *http.Server
	limiter  connLimiter
	draining atomic.Bool // see Drain
}

// New returns a Server with the handler, time limits and log of h. It takes over h and its hooks ConnContext and ConnState.
func New(h *http.Server) *Server {
	errorLog := cmp.Or(h.ErrorLog, log.Default())
	s := &Server{http: h, limiter: newConnLimiter(errorLog)}
	h.Handler, h.ErrorLog = s.limiter.handler(s.closing(h.Handler)), limited(errorLog)
	h.ConnContext, h.ConnState = s.limiter.connContext, s.limiter.stateChanged
	return s
}

// LimitConns limits the number of open connections. It must be called before Serve. Beyond the limit, each new connection
// replaces an idle one of a client that had no successful call. Clients that had one can use seven eighths of the limit, and
// then replace each other. If no connection can be replaced, new ones wait.
func (s *Server) LimitConns(limit int) { s.limiter.limit = limit }

// ShareConns names the peers whose connections carry requests of many clients. It must be called before Serve. On such a connection,
// the successful call of one client does not protect the slow request of the next from being replaced.
func (s *Server) ShareConns(shared func(peer net.Addr) bool) { s.limiter.shared = shared }

// MarkAnonymous records that anybody could get the answer w. It does not count as a successful call for LimitConns.
func MarkAnonymous(w http.ResponseWriter) {
	if answer, ok := w.(*limitedAnswer); ok {
		answer.anonymous = true
	}
}

// Conns returns how many connections are open, and how many were closed because of the limit.
func (s *Server) Conns() (open, replaced int) { return s.limiter.counts() }

// Serve accepts connections until Shutdown, and then returns http.ErrServerClosed.
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(limitedListener{l, &s.limiter}) }

// Drain closes each connection after its next request, whose answer says so. Clients then open another one, which a load balancer
// can send to another server. Without it, Shutdown could close connections at the moment in which clients use them.
func (s *Server) Drain() { s.draining.Store(true) }

// closing returns h with answers that close their connections after Drain.
func (s *Server) closing(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

// Shutdown begins no more requests, waits for the current ones and closes all connections. If ctx ends first, it closes
// them at once and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.http.SetKeepAlivesEnabled(false) // first, so that once a client sees a closed connection, all further answers say "Connection: close"
	s.limiter.stop()
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(err, s.http.Close())
	}
	return nil
}
