package httpserver

import (
	"crypto/tls"
	"log"
	"net"
	"sync"
	"time"
)

// closeCandidates is how many connections are compared to choose one to close. Comparing all would cost more than
// accepting one.
const closeCandidates = 16

// firstChance is the age at which a stranger's connection can first be replaced. While all others have requests in progress, the longest
// wait is that of a new client whose first request is on its way.
const firstChance = 50 * time.Millisecond

// replacedLogInterval is the shortest time between two log lines about closed connections.
const replacedLogInterval = time.Minute

// newcomers is the part of the limit (1/8) that clients with a successful call cannot use. Otherwise new clients would
// replace each other before their first call.
const newcomers = 8

// connLimiter limits the number of open connections. Beyond the limit, each new connection replaces another one that
// waits for its client. Strangers only replace each other, and so do clients that had a successful call.
type connLimiter struct {
	limit int // zero for none
	log   *log.Logger

	mu        sync.Mutex // guards the following fields; locked before that of a limitedConn
	strangers map[*limitedConn]struct{}
	clients   map[*limitedConn]struct{} // had a successful call
	handedOff map[net.Conn]*limitedConn // connections that net/http serves, by the net.Conn that it got
	replaced  int                       // connections that were closed for others
	unlogged  int                       // of these, since loggedAt
	loggedAt  time.Time
}

func newConnLimiter(l *log.Logger) connLimiter {
	return connLimiter{
		log: l, strangers: map[*limitedConn]struct{}{}, clients: map[*limitedConn]struct{}{}, handedOff: map[net.Conn]*limitedConn{},
	}
}

// makeRoom closes a connection if the limit is reached. It reports false if none can be closed now, because they are
// new or have requests in progress.
func (c *connLimiter) makeRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.limit <= 0 || c.openLocked() < c.limit {
		return true
	}
	return c.shrinkClients() || c.replace(c.strangers, firstChance)
}

// shrinkClients closes a connection of a client if there are too many of them. c.mu is held.
func (c *connLimiter) shrinkClients() bool {
	return c.limit > 0 && len(c.clients) > c.limit-max(1, c.limit/newcomers) && c.replace(c.clients, 0)
}

// replace closes one of the connections that are older than minAge, and logs that now and then. c.mu is held.
func (c *connLimiter) replace(all map[*limitedConn]struct{}, minAge time.Duration) bool {
	open := c.openLocked()
	if !closeLongest(all, time.Now().Add(-minAge)) {
		return false
	}
	c.replaced++
	c.unlogged++
	if now := time.Now(); now.Sub(c.loggedAt) >= replacedLogInterval {
		c.log.Printf("http: %d connections are open, and the limit is %d; closed %d idle ones for others", open, c.limit, c.unlogged)
		c.unlogged, c.loggedAt = 0, now
	}
	return true
}

func (c *connLimiter) openLocked() int { return len(c.strangers) + len(c.clients) }

// counts returns how many connections are open, and how many were closed for others.
func (c *connLimiter) counts() (open, replaced int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.openLocked(), c.replaced
}

// closeLongest closes and removes the connection with the longest wait among some candidates. It spares connections accepted after latest.
func closeLongest(all map[*limitedConn]struct{}, latest time.Time) bool {
	for {
		var longest *limitedConn
		var since time.Time
		compared := 0
		for lc := range all {
			from, waits := lc.waitsSince()
			if !waits || lc.accepted.After(latest) {
				continue
			}
			if longest == nil || from.Before(since) {
				longest, since = lc, from
			}
			if compared++; compared == closeCandidates {
				break
			}
		}
		if longest == nil {
			return false
		}
		if longest.closeWaiting() { // otherwise it got a request meanwhile
			delete(all, longest)
			return true
		}
	}
}

// add counts a new connection.
func (c *connLimiter) add(nc net.Conn, shared bool) *limitedConn {
	now := time.Now()
	lc := &limitedConn{conn: nc, accepted: now, shared: shared, since: now}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.strangers[lc] = struct{}{}
	return lc
}

func (c *connLimiter) remove(lc *limitedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.strangers, lc)
	delete(c.clients, lc)
}

// trust records that the client had a successful call.
func (c *connLimiter) trust(lc *limitedConn) {
	if !lc.trust() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, open := c.strangers[lc]; open {
		delete(c.strangers, lc)
		c.clients[lc] = struct{}{}
		c.shrinkClients()
	}
}

// limitedConn is an open connection. It waits for its client between two requests, and also while a request of a
// stranger is arriving or its answer is being read: strangers could take minutes for that.
type limitedConn struct {
	conn     net.Conn
	accepted time.Time
	shared   bool // by many clients, so each request may be a stranger's

	mu        sync.Mutex // guards the following fields
	since     time.Time  // the connection was accepted, or its last answer was sent
	answering bool       // a request's head is complete, and its answer was not sent
	blocked   int        // reads and writes in progress
	trusted   bool       // had a successful call
	closed    bool       // to make room
}

// waitsSince reports whether the connection waits for its client, and since when.
func (lc *limitedConn) waitsSince() (time.Time, bool) {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	return lc.since, lc.waitsLocked()
}

func (lc *limitedConn) waitsLocked() bool {
	return !lc.answering || (!lc.trusted || lc.shared) && lc.blocked > 0
}

// closeWaiting closes the connection if it still waits for its client.
func (lc *limitedConn) closeWaiting() bool {
	lc.mu.Lock()
	lc.closed = lc.waitsLocked()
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

// end records that the answer was sent.
func (lc *limitedConn) end() {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.answering, lc.since = false, time.Now()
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
