package httpserver

import (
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
	limit  int                      // zero for none
	shared func(peer net.Addr) bool // see Server.ShareConns
	log    *log.Logger

	mu        sync.Mutex // guards the following fields; locked before that of a limitedConn
	strangers map[*limitedConn]struct{}
	clients   map[*limitedConn]struct{} // had a successful call
	served    map[net.Conn]*limitedConn // for the hooks of net/http; it also has replaced connections, until net/http notices that
	stopped   bool                      // see stop
	replaced  int                       // connections that were closed for others
	unlogged  int                       // of these, since loggedAt
	loggedAt  time.Time
}

func newConnLimiter(l *log.Logger) connLimiter {
	return connLimiter{
		log: l, shared: func(net.Addr) bool { return false },
		strangers: map[*limitedConn]struct{}{}, clients: map[*limitedConn]struct{}{}, served: map[net.Conn]*limitedConn{},
	}
}

// makeRoom closes a connection if the limit is reached. It reports false if none can be closed now, because they are
// new or have requests in progress.
func (c *connLimiter) makeRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.limit <= 0 || c.openLocked() < c.limit || c.stopped {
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
		if longest.closeIf((*limitedConn).waitsLocked) { // otherwise it got a request meanwhile
			delete(all, longest)
			return true
		}
	}
}

// add counts a new connection. It reports false after stop.
func (c *connLimiter) add(nc net.Conn) bool {
	now := time.Now()
	lc := &limitedConn{conn: nc, accepted: now, shared: c.shared(nc.RemoteAddr()), since: now}
	lc.remote = sync.OnceValue(func() string { return nc.RemoteAddr().String() })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return false
	}
	c.strangers[lc], c.served[nc] = struct{}{}, lc
	return true
}

// find returns a connection that was added and not removed.
func (c *connLimiter) find(nc net.Conn) *limitedConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served[nc]
}

func (c *connLimiter) remove(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.strangers, c.served[nc])
	delete(c.clients, c.served[nc])
	delete(c.served, nc)
}

// stop refuses new connections, and closes those without a request. net/http would wait five seconds for each that never had one.
func (c *connLimiter) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	for _, lc := range c.served {
		lc.closeIf((*limitedConn).idleLocked)
	}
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
