package httpserver

import (
	"context"
	"io"
	"net"
	"net/http"
)

// limitedKey is the key of the context value with which requests find their limitedConn.
type limitedKey struct{}

// connContext is the ConnContext hook of net/http.
func (c *connLimiter) connContext(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, limitedKey{}, c.find(nc))
}

// stateChanged is the ConnState hook of net/http.
func (c *connLimiter) stateChanged(nc net.Conn, state http.ConnState) {
	switch state {
	case http.StateIdle:
		if lc := c.find(nc); lc != nil {
			lc.end()
		}
	case http.StateClosed, http.StateHijacked:
		c.remove(nc)
	}
}

// handler observes the requests for h.
func (c *connLimiter) handler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lc := r.Context().Value(limitedKey{}).(*limitedConn) // by connContext
		if !lc.begin() {
			panic(http.ErrAbortHandler)
		}
		answer := &limitedAnswer{ResponseWriter: w, conn: lc, get: r.Method == http.MethodGet}
		defer answer.endStream()
		// net/http needs its own Body in r to notice a broken body. Otherwise it would take the rest for the next request.
		copied := *r
		copied.Body, copied.RemoteAddr = &limitedBody{r.Body, lc}, lc.remote()
		h.ServeHTTP(answer, &copied)
		if r.Method == http.MethodPost && answer.status < http.StatusBadRequest && !answer.anonymous {
			c.trust(lc)
		}
		lc.handled()
	})
}

// limitedBody is the body of a request.
type limitedBody struct {
	io.ReadCloser
	conn *limitedConn
}

// Read implements io.Reader.
func (b *limitedBody) Read(p []byte) (int, error) { return b.conn.transfer(b.ReadCloser.Read, p) }

// limitedAnswer is the answer to a request.
type limitedAnswer struct {
	http.ResponseWriter
	conn         *limitedConn
	status       int // zero before WriteHeader
	get, streams bool
	anonymous    bool // see MarkAnonymous
}

// FlushError is for http.ResponseController. An answer to GET that is sent in parts may never end, so a stranger's can be replaced.
func (a *limitedAnswer) FlushError() error {
	if a.get && !a.streams {
		a.streams = true
		a.conn.block(1)
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

func (a *limitedAnswer) endStream() {
	if a.streams {
		a.conn.block(-1)
	}
}

// WriteHeader implements http.ResponseWriter.
func (a *limitedAnswer) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *limitedAnswer) Write(p []byte) (int, error) {
	return a.conn.transfer(a.ResponseWriter.Write, p)
}

// Unwrap is for http.ResponseController.
func (a *limitedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }
