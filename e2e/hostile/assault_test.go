//go:build long

package hostile

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// ports are the ports that an attack connects to.
type ports []string

var (
	clients   = ports{"2223"}         // HSM, for clients
	certified = ports{"2224", "2225"} // HSM, for the control plane and other HSMs; these need a client certificate
	hsmPorts  = append(clients, certified...)
	api       = ports{"API"}
)

// attack is one way to exhaust or to mislead an installation.
type attack struct {
	name     string
	ports    ports
	exhausts string
	run      func(*assault) // starts the connections, which end with the assault's context
}

// newPerSecond limits the connections that an attack opens to each port per second. The attacker runs on the same machine, and
// without a limit its own half of the handshakes would use all processors.
const newPerSecond = 500

// assault is one attack in progress.
type assault struct {
	context.Context
	target      target
	ports       ports
	tickets     *time.Ticker // limits new connections
	all         sync.WaitGroup
	connections atomic.Int64
	began       sync.Once // with the first connection
	begin       func()

	mu        sync.Mutex // guards successes
	successes []string   // of the attacker, which are failures of the test
}

// firstConnection limits the time until an attack has its first connection. On a busy machine, an attacker process with its low
// priority needs seconds.
const firstConnection = time.Minute

// carryOut runs an attack for d from its first connection on, or until ctx ends. It returns when all connections are closed.
func (k attack) carryOut(ctx context.Context, target target, d time.Duration) outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	end := time.AfterFunc(firstConnection, cancel)
	defer end.Stop()
	a := &assault{Context: ctx, target: target, ports: k.ports, begin: func() {
		end.Reset(d)
		fmt.Println()
	}}
	a.tickets = time.NewTicker(time.Second / newPerSecond / time.Duration(len(k.ports)))
	defer a.tickets.Stop()
	k.run(a)
	a.all.Wait()
	return outcome{Connections: a.connections.Load(), Successes: a.successes}
}

// succeed reports a successful attack, which fails the test.
func (a *assault) succeed(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.successes = append(a.successes, fmt.Sprintf(format, args...))
}

// connect keeps n connections to each port open and calls visit on each. When visit returns, a new connection replaces the old
// one.
func (a *assault) connect(n int, visit func(net.Conn)) {
	for k := range n * len(a.ports) {
		a.all.Go(func() {
			for {
				select {
				case <-a.tickets.C:
					a.visit(k, visit)
				case <-a.Done():
					return
				}
			}
		})
	}
}

// visit opens the kth connection. Each has its own source address, so that limits per address do not help.
func (a *assault) visit(k int, visit func(net.Conn)) {
	from := &net.TCPAddr{IP: net.IPv4(127, 66, byte(k/250), byte(k%250+1))}
	to := a.target.address(a.ports[k%len(a.ports)], k/len(a.ports))
	c, err := (&net.Dialer{LocalAddr: from}).DialContext(a, "tcp", to)
	if err != nil {
		return // rejecting connections is allowed
	}
	stop := context.AfterFunc(a, func() { _ = c.Close() })
	defer stop()
	a.connections.Add(1)
	a.began.Do(a.begin)
	visit(c)
	_ = c.Close()
}

// secure is connect with TLS. It calls visit after the handshake.
func (a *assault) secure(n int, config *tls.Config, visit func(net.Conn)) {
	a.connect(n, func(raw net.Conn) {
		c := tls.Client(raw, config)
		if c.HandshakeContext(a) == nil {
			visit(c)
		}
	})
}

// hold keeps a connection open, and reads from it, until either side closes it.
func hold(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
