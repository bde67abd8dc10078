package forwarded

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"github.com/pires/go-proxyproto"
)

// Listener returns l with connections that accept a header of the PROXY protocol, version 1 or 2, from trusted proxies. TLS goes on top of it.
//
// A connection's first Read reads the header, within the caller's deadline, and RemoteAddr returns the client's address from then on.
// Accept and RemoteAddr never wait for the peer. Without a header, or with one that names no client, the connection is the proxy's own.
func (p *Proxies) Listener(l net.Listener) net.Listener {
	if p == nil || !p.protocol {
		return l
	}
	return listener{l, p}
}

// listener replaces proxyproto.Listener, whose connections block in RemoteAddr and set deadlines of their own.
type listener struct {
	net.Listener
	proxies *Proxies
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if _, trusted := l.proxies.peer(c.RemoteAddr().String()); !trusted {
		return c, nil
	}
	return &conn{Conn: c, proxies: l.proxies}, nil
}

// conn is a connection of a trusted proxy. Only one goroutine at a time may read it.
type conn struct {
	net.Conn
	proxies *Proxies
	client  atomic.Pointer[net.TCPAddr] // from the header

	started bool   // readHeader was called
	failed  error  // its result
	ahead   []byte // read together with the header
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if !c.started {
		c.started, c.failed = true, c.readHeader()
	}
	switch {
	case c.failed != nil:
		return 0, c.failed
	case len(c.ahead) == 0:
		return c.Conn.Read(b)
	}
	n := copy(b, c.ahead)
	c.ahead = c.ahead[n:]
	return n, nil
}

// headerBuffer has room for a header of version 1, at most 107 bytes, which proxyproto needs in one piece.
const headerBuffer = 128

func (c *conn) readHeader() error {
	reader := bufio.NewReaderSize(c.Conn, headerBuffer)
	client, err := readClient(reader)
	if err != nil {
		if _, broken := errors.AsType[net.Error](err); !broken && !errors.Is(err, io.EOF) {
			c.proxies.warn(c.proxies.invalid, "closed a connection from a trusted proxy", "proxy", c.Conn.RemoteAddr().String(), "error", err)
		}
		// net/http would answer other errors with status 400.
		return &net.OpError{Op: "read", Net: "tcp", Err: fmt.Errorf("the PROXY protocol's header: %w", err)}
	}
	c.client.Store(client)
	c.ahead, _ = reader.Peek(reader.Buffered()) // never fails
	return nil
}

// readClient returns the client's address, or nil if there is no header or it names no client.
func readClient(reader *bufio.Reader) (*net.TCPAddr, error) {
	header, err := proxyproto.Read(reader)
	switch {
	case errors.Is(err, proxyproto.ErrNoProxyProtocol):
		return nil, nil
	case err != nil:
		return nil, err
	case header.Command.IsLocal(): // the protocol requires that its addresses are ignored
		return nil, nil
	}
	client, _, ok := header.TCPAddrs()
	if !ok {
		return nil, errors.New("the client's address is not one of TCP")
	}
	return &net.TCPAddr{IP: client.IP, Port: reportedPort}, nil
}

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr {
	if client := c.client.Load(); client != nil {
		return client
	}
	return c.Conn.RemoteAddr()
}

// CloseWrite ends the sending side. net/http looks for this method.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
