package hsmnode

import (
	"context"
	"crypto/tls"
	"errors"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	maxStrangers   = 256             // maximum number of unauthenticated connections of a port
	handshakeLimit = 5 * time.Second // for all of a TLS handshake
	// handshakeBytes is how many bytes a client may send during the TLS handshake. A ClientHello and a certificate take
	// about 3 KiB; crypto/tls alone would buffer 256 KiB of certificates.
	handshakeBytes = 16 << 10
)

// port limits the connections to one of the HSM's ports. Unauthenticated connections have a limit of their own. When it
// is reached, a new connection replaces an old one, so that clients that never authenticate cannot keep others out.
type port struct {
	room int // maximum number of authenticated connections

	mu        sync.Mutex // guards the fields below
	admitted  int
	strangers []*visitor     // unauthenticated connections, oldest first
	sources   map[string]int // number of strangers by IP address
}

// visitor is a connection to a port.
type visitor struct {
	net.Conn
	port     *port
	source   string // IP address
	unread   int64  // number of bytes that may still be received
	slot     slots  // during a handshake; held except while the handshake waits for the client
	admitted bool   // guarded by port.mu
	working  bool   // guarded by port.mu; true while the HSM verifies its password
}

func newPort(room int) *port { return &port{room: room, sources: make(map[string]int)} }

// enter adds a new, unauthenticated connection. If the port is full and no connection can be closed, it closes the new
// one and returns nil.
func (p *port) enter(c net.Conn) *visitor {
	source, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // empty for connections other than TCP
	v := &visitor{Conn: c, port: p, source: source, unread: handshakeBytes}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.makeRoom() {
		_ = c.Close() // refused
		return nil
	}
	p.add(v)
	return v
}

func (p *port) add(v *visitor) {
	p.strangers = append(p.strangers, v)
	p.sources[v.source]++
}

// remove removes v from the unauthenticated connections and reports whether it was one.
func (p *port) remove(v *visitor) bool {
	i := slices.Index(p.strangers, v)
	if i < 0 {
		return false
	}
	p.strangers = slices.Delete(p.strangers, i, i+1)
	if p.sources[v.source]--; p.sources[v.source] == 0 {
		delete(p.sources, v.source)
	}
	return true
}

// makeRoom closes a connection if the port is full: the oldest idle one of the address with the most connections.
func (p *port) makeRoom() bool {
	if len(p.strangers) < maxStrangers {
		return true
	}
	var victim *visitor
	for _, v := range p.strangers {
		if !v.working && (victim == nil || p.sources[v.source] > p.sources[victim.source]) {
			victim = v
		}
	}
	if victim == nil {
		return false
	}
	p.remove(victim)
	_ = victim.Close() // after an error the connection is unusable too
	return true
}

// admit marks a connection as authenticated. It returns false if there are too many authenticated connections, or if
// the connection was closed meanwhile.
func (v *visitor) admit() bool {
	p := v.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if v.admitted {
		return true
	}
	if p.admitted >= p.room || !p.remove(v) {
		return false
	}
	p.admitted++
	v.admitted = true
	return true
}

// dismiss marks a connection as unauthenticated again.
func (v *visitor) dismiss() {
	p := v.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if !v.admitted {
		return
	}
	v.admitted = false
	p.admitted--
	if !p.makeRoom() {
		_ = v.Close()
		return
	}
	p.add(v)
}

// leave removes a connection that has ended.
func (v *visitor) leave() {
	p := v.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if v.admitted {
		v.admitted = false
		p.admitted--
		return
	}
	p.remove(v)
}

// work keeps makeRoom from closing the connection until the returned function is called.
func (v *visitor) work() (done func()) {
	set := func(working bool) {
		v.port.mu.Lock()
		defer v.port.mu.Unlock()
		v.working = working
	}
	set(true)
	return func() { set(false) }
}

// slots limits how many handshakes use a CPU at the same time. The other CPUs serve authenticated clients.
type slots chan struct{}

func newSlots() slots { return make(slots, max(1, runtime.GOMAXPROCS(0)/2)) }

func (s slots) acquire() { s <- struct{}{} }

func (s slots) release() { <-s }

// handshake completes the TLS handshake. After an error it closes the connection and returns nil.
func (n *node) handshake(v *visitor, config *tls.Config) *tls.Conn {
	ctx, cancel := context.WithTimeout(n.ctx, handshakeLimit)
	defer cancel()
	c := tls.Server(v, config)
	v.slot = n.handshakes
	v.slot.acquire()
	err := c.HandshakeContext(ctx)
	v.slot.release()
	v.slot = nil
	if err != nil {
		_ = v.Close() // the connection is unusable
		return nil
	}
	v.unread = math.MaxInt64
	return c
}

// authenticate completes the TLS handshake with a client that must have a certificate. After an error it closes the
// connection and returns nil.
func (n *node) authenticate(v *visitor, config *tls.Config) *tls.Conn {
	c := n.handshake(v, config)
	if c == nil || v.admit() {
		return c
	}
	_ = v.Close() // refused
	return nil
}

var errLongHandshake = errors.New("hsmnode: the handshake is too long")

// Read implements net.Conn.
func (v *visitor) Read(b []byte) (int, error) {
	if v.unread <= 0 {
		return 0, errLongHandshake
	}
	if v.slot != nil {
		v.slot.release()
		defer v.slot.acquire()
	}
	n, err := v.Conn.Read(b[:min(int64(len(b)), v.unread)])
	v.unread -= int64(n)
	return n, err
}

// Write waits for clients that do not read.
func (v *visitor) Write(b []byte) (int, error) {
	if v.slot != nil {
		v.slot.release()
		defer v.slot.acquire()
	}
	return v.Conn.Write(b)
}
