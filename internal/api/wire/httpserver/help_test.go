package httpserver_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"keyward/internal/api/wire/httpserver"
)

// echo answers with everything it knows about the request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("X-Method", r.Method)
	fmt.Fprintf(w, "%s %s %s host=%q length=%d encoding=%q close=%v\n",
		r.Method, r.URL, r.Proto, r.Host, r.ContentLength, r.TransferEncoding, r.Close)
	var fields []string
	for name, values := range r.Header {
		fields = append(fields, fmt.Sprintf("%s: %q\n", name, values))
	}
	slices.Sort(fields)
	fmt.Fprintf(w, "%s%q %v %q", strings.Join(fields, ""), body, err, r.Trailer)
}

// logBook is a log that tests can read.
type logBook struct {
	first chan struct{} // closed by the first entry

	mu   sync.Mutex
	text bytes.Buffer
}

func newLogBook() *logBook { return &logBook{first: make(chan struct{})} }

func (l *logBook) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text.Len() == 0 {
		close(l.first)
	}
	return l.text.Write(p)
}

// wait waits for the first entry and returns the log.
func (l *logBook) wait() string {
	<-l.first
	return l.String()
}

func (l *logBook) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// door is a listener that accepts the connections of a test.
type door struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newDoor() *door { return &door{conns: make(chan net.Conn), closed: make(chan struct{})} }

func (d *door) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.closed:
		return nil, net.ErrClosed
	}
}

func (d *door) Close() error { d.once.Do(func() { close(d.closed) }); return nil }
func (*door) Addr() net.Addr { return &net.TCPAddr{} }

// site is a running server under test.
type site struct {
	*httpserver.Server
	listener net.Listener
	log      *logBook
	served   chan error
}

func serve(t testing.TB, h http.HandlerFunc) *site {
	t.Helper()
	return serveOn(t, listen(t), &http.Server{Handler: h})
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func serveOn(t testing.TB, l net.Listener, h *http.Server) *site {
	t.Helper()
	return serveLimited(t, 0, l, h)
}

// serveLimited is serveOn with a limit of connections.
func serveLimited(t testing.TB, limit int, l net.Listener, h *http.Server, options ...func(*httpserver.Server)) *site {
	t.Helper()
	s := &site{listener: l, log: newLogBook(), served: make(chan error, 1)}
	h.ErrorLog = log.New(s.log, "", 0)
	s.Server = httpserver.New(h)
	s.LimitConns(limit)
	for _, apply := range options {
		apply(s.Server)
	}
	go func() { s.served <- s.Serve(l) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.Shutdown(ctx) // closes connections that the test left open
	})
	return s
}

// client is a connection that sends raw bytes.
type client struct {
	*net.TCPConn
	t      testing.TB
	reader *bufio.Reader
}

func (s *site) dial(t testing.TB) *client {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return &client{c.(*net.TCPConn), t, bufio.NewReader(c)}
}

func (c *client) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

// reply is an answer with its body.
type reply struct {
	*http.Response
	body string
}

func (c *client) read() reply {
	c.t.Helper()
	r, err := readReply(c.reader, http.MethodPost)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

func readReply(from *bufio.Reader, method string) (reply, error) {
	r, err := http.ReadResponse(from, &http.Request{Method: method})
	if err != nil {
		return reply{}, err
	}
	body, err := io.ReadAll(r.Body)
	return reply{r, string(body)}, errors.Join(err, r.Body.Close())
}

// ended checks that the server closed the connection.
func (c *client) ended() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.reader); len(rest) > 0 {
		c.t.Fatalf("after the last answer came %q, %v", rest, err)
	}
}

// post returns the text of a call.
func post(body string, fields ...string) string {
	return fmt.Sprintf("POST / HTTP/1.1\r\nHost: kms.test\r\n%sContent-Length: %d\r\n\r\n%s",
		strings.Join(append(fields, ""), "\r\n"), len(body), body)
}
