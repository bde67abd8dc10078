package postgrestest

import (
	"errors"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"sync"
	"testing"

	"keyward/internal/keywardtest/must"
)

// Proxy forwards connections to a database, as a network does.
type Proxy struct {
	URL string // of the database behind the proxy

	mu     sync.Mutex // guards the following fields
	server string     // socket
	open   map[net.Conn]struct{}
	mended chan struct{} // closed unless the network is cut
}

// Fate is what happens to a message of a client.
type Fate int

// Fates of messages.
const (
	Deliver    Fate = iota
	Lose            // the connection breaks before the server receives the message
	LoseAnswer      // the connection breaks after that
	Fates           // the number of fates
)

// Edit may change a message of a client, and decides its fate.
type Edit func(sent []byte) ([]byte, Fate)

// NewProxy returns a proxy to a database. Without edit, it delivers all messages.
func NewProxy(t testing.TB, database string, edit Edit) *Proxy {
	t.Helper()
	if edit == nil {
		edit = deliver
	}
	dir := t.TempDir()
	listener := must.Value(net.Listen("unix", filepath.Join(dir, SocketName)))(t)
	p := &Proxy{URL: at(t, database, dir), open: map[net.Conn]struct{}{}, mended: make(chan struct{})}
	close(p.mended)
	p.Redirect(t, database)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return // the listener is closed
			}
			running.Go(func() { p.forward(client, edit) })
		}
	})
	t.Cleanup(func() {
		if err := listener.Close(); err != nil {
			t.Error(err)
		}
		p.Mend()
		p.closeAll()
		running.Wait()
	})
	return p
}

// at returns the URL of a database with another directory of its socket.
func at(t testing.TB, database, dir string) string {
	u := must.Value(url.Parse(database))(t)
	query := u.Query()
	query.Set("host", dir)
	u.RawQuery = query.Encode()
	return u.String()
}

// Cut stops all data. Connections remain open.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.mended:
		p.mended = make(chan struct{})
	default: // it is cut already
	}
}

// Mend ends Cut. The data that waited arrives.
func (p *Proxy) Mend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.mended:
	default:
		close(p.mended)
	}
}

// Redirect breaks all connections, and forwards new ones to the same database of another server.
func (p *Proxy) Redirect(t testing.TB, database string) {
	t.Helper()
	u := must.Value(url.Parse(database))(t)
	p.mu.Lock()
	p.server = filepath.Join(u.Query().Get("host"), SocketName)
	p.mu.Unlock()
	p.closeAll()
}

func (p *Proxy) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		_ = c.Close()
	}
}

func deliver(sent []byte) ([]byte, Fate) { return sent, Deliver }

// forward copies data between a client and the server until one of them closes the connection, or a message is lost.
func (p *Proxy) forward(client net.Conn, edit Edit) {
	p.mu.Lock()
	socket := p.server
	p.open[client] = struct{}{}
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.open, client)
	}()
	p.wait()
	server, err := net.Dial("unix", socket)
	if err != nil {
		_ = client.Close()
		return
	}
	var answers sync.WaitGroup
	answers.Go(func() {
		p.copy(client, server, deliver)
		_ = client.Close()
	})
	p.copy(server, client, edit)
	_ = errors.Join(client.Close(), server.Close())
	answers.Wait()
}

func (p *Proxy) copy(to io.Writer, from io.ReadCloser, edit Edit) {
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		p.wait()
		if err != nil {
			return
		}
		text, fate := edit(buffer[:n])
		if fate == Lose {
			return
		}
		if fate == LoseAnswer {
			_ = from.Close()
		}
		if _, err := to.Write(text); err != nil || fate == LoseAnswer {
			return
		}
	}
}

// wait waits while the network is cut.
func (p *Proxy) wait() {
	p.mu.Lock()
	mended := p.mended
	p.mu.Unlock()
	<-mended
}
