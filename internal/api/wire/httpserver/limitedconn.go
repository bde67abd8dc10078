package httpserver

import (
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// limitedConn is an open connection. It waits for its client between two requests, and also while a request of a
// stranger is arriving or its answer is being read: strangers could take minutes for that.
type limitedConn struct {
	conn     net.Conn
	remote   func() string // the client's address; the PROXY protocol changes it with the first read
	accepted time.Time
	shared   bool // by many clients, so each request may be a stranger's

	mu        sync.Mutex // guards the following fields
	since     time.Time  // the connection was accepted, or its last answer was sent
	answering bool       // a request's head is complete, and its answer was not sent
	sending   bool       // the handler has returned; net/http skips the rest of the body, and sends the answer
	blocked   int        // reads and writes in progress
	trusted   bool       // had a successful call
	closed    bool       // by closeIf
}

// waitsSince reports whether the connection waits for its client, and since when.
func (lc *limitedConn) waitsSince() (time.Time, bool) {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	return lc.since, lc.waitsLocked()
}

func (lc *limitedConn) waitsLocked() bool {
	stranger, transferring := !lc.trusted || lc.shared, lc.blocked > 0 || lc.sending
	slowStranger := stranger && transferring
	return lc.idleLocked() || slowStranger
}

func (lc *limitedConn) idleLocked() bool { return !lc.answering }

// closeIf closes the connection if it meets the condition. No request can begin in between.
func (lc *limitedConn) closeIf(condition func(*limitedConn) bool) bool {
	lc.mu.Lock()
	lc.closed = lc.closed || condition(lc)
	closed := lc.closed
	lc.mu.Unlock()
	if !closed {
		return false
	}
	raw := lc.conn
	if secure, ok := raw.(*tls.Conn); ok {
		raw = secure.NetConn() // closing TLS would send an alert, and block if the client does not read
	}
	_ = raw.Close() // the goroutine that serves it gets an error
	return true
}

// begin records that a request's head is complete. It reports false if the connection was closed before.
func (lc *limitedConn) begin() bool {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.answering = true
	return !lc.closed
}

// handled records that the handler has returned.
func (lc *limitedConn) handled() {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.sending = true
}

// end records that the answer was sent.
func (lc *limitedConn) end() {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.answering, lc.sending, lc.since = false, false, time.Now()
}

// transfer runs a read or a write, which waits for the client.
func (lc *limitedConn) transfer(run func([]byte) (int, error), b []byte) (int, error) {
	lc.block(1)
	defer lc.block(-1)
	return run(b)
}

func (lc *limitedConn) block(n int) {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.blocked += n
}

// trust reports whether the connection was not trusted before.
func (lc *limitedConn) trust() bool {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	before := lc.trusted
	lc.trusted = true
	return !before
}
