package forwarded_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/wire/forwarded"
	"keyward/internal/api/wire/httpserver"
)

// Headers of the PROXY protocol. The client is 192.0.2.7.
const (
	version1  = "PROXY TCP4 192.0.2.7 192.0.2.1 4711 443\r\n"
	signature = "\r\n\r\n\x00\r\nQUIT\n"
	addresses = "\xc0\x00\x02\x07\xc0\x00\x02\x01\x12\x67\x01\xbb"
	version2  = signature + "\x21\x11\x00\x0c" + addresses
)

// starts begin requests. Their first letter is that of a header of version 1.
var starts = []string{"POST / HTTP/1.1\r\n", "PUT / HTTP/1.1\r\n"}

// serve starts a server behind p. config may be nil.
func serve(t *testing.T, p *forwarded.Proxies, config *tls.Config, headTime time.Duration) (address string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if l = p.Listener(l); config != nil {
		l = tls.NewListener(l, config)
	}
	h := p.Handler(describe)
	s := httpserver.New(&http.Server{Handler: h, ReadHeaderTimeout: headTime, ErrorLog: log.New(io.Discard, "", 0)})
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	return l.Addr().String()
}

// dial opens a connection that begins with header.
func dial(t *testing.T, address, header string) net.Conn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := io.WriteString(c, header); errors.Join(err, c.SetDeadline(time.Now().Add(30*time.Second))) != nil {
		t.Fatal(err)
	}
	return c
}

// exchange completes and sends a request. It returns the answer's body, or "closed".
func exchange(c net.Conn, begun string) string {
	_, _ = io.WriteString(c, begun+"Host: kms.test\r\nContent-Length: 1\r\n\r\nx") // the read fails too
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return "closed"
	}
	body, _ := io.ReadAll(r.Body) // callers compare it
	return string(body)
}

func TestProxyProtocol(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	client := certified.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	client.ServerName = "example.com"
	p := trust(t, "127.0.0.1", "proxy-protocol", noLog)
	plain, secure := serve(t, p, nil, 0), serve(t, p, certified.TLS, 0)
	for _, c := range []struct{ header, want string }{
		{version1, "192.0.2.7"},
		{version2, "192.0.2.7"},
		{signature + "\x21\x11\x01\x0f" + addresses + "\x04\x01\x00" + strings.Repeat("\x00", 256), "192.0.2.7"}, // padded
		{"PROXY TCP6 2001:db8::7 2001:db8::1 4711 443\r\n", "2001:db8::7"},
		{"PROXY TCP6 ::ffff:192.0.2.7 ::ffff:192.0.2.1 4711 443\r\n", "192.0.2.7"},
		{"", "127.0.0.1"},
		{"PROXY UNKNOWN\r\n", "127.0.0.1"},
		{signature + "\x20\x00\x00\x00", "127.0.0.1"},             // LOCAL
		{signature + "\x20\x11\x00\x0c" + addresses, "127.0.0.1"}, // LOCAL with addresses
	} {
		for _, start := range starts {
			start += "X-Forwarded-For: 198.51.100.1\r\n"
			first, second := dial(t, plain, ""), tls.Client(dial(t, secure, c.header), client)
			for _, header := range []string{c.header, ""} {
				if got := exchange(first, header+start) + ", " + exchange(second, start); got != c.want+" http, "+c.want+" https" {
					t.Errorf("%q, %q: %s", c, start, got)
				}
			}
		}
	}
}

func TestRefusedHeaders(t *testing.T) {
	const notHTTP = "400 Bad Request"
	protocol := trust(t, "127.0.0.1", "proxy-protocol", noLog)
	for name, c := range map[string]struct {
		proxies      *forwarded.Proxies
		header, want string
	}{
		"no proxies":                {nil, version1, notHTTP},
		"another peer":              {trust(t, "127.0.0.2", "proxy-protocol", noLog), version1, notHTTP},
		"a proxy that speaks HTTP":  {trust(t, "127.0.0.1", "x-forwarded-for", noLog), version1, notHTTP},
		"the client's after a real": {protocol, "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n" + version1, notHTTP},
		"a host name":               {protocol, "PROXY TCP4 client 192.0.2.1 4711 443\r\n", "closed"},
		"UDP":                       {protocol, signature + "\x21\x12\x00\x0c" + addresses, "closed"},
		"too long":                  {protocol, signature + "\x21\x11\xff\xff" + addresses, "closed"},
	} {
		if got := exchange(dial(t, serve(t, c.proxies, nil, 0), ""), c.header+starts[0]); got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestSlowHeaders(t *testing.T) {
	p := trust(t, "127.0.0.1", "proxy-protocol", noLog)
	patient, hasty := serve(t, p, nil, 0), serve(t, p, nil, 10*time.Millisecond)
	for _, begun := range []string{"", "PRO", version2[:20]} {
		dial(t, patient, begun)
		if got := exchange(dial(t, patient, version2), starts[0]); got != "192.0.2.7 http" {
			t.Errorf("the connection after %q: %s", begun, got)
		}
		if _, err := io.ReadAll(dial(t, hasty, begun)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection with %q stays open", begun)
		}
	}
}

func TestClientsShareAConnection(t *testing.T) {
	address := serve(t, trust(t, "127.0.0.1", "x-forwarded-for,x-forwarded-proto", noLog), nil, 0)
	for _, start := range starts {
		c := dial(t, address, "")
		for _, r := range []struct{ fields, want string }{
			{"X-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\n", "192.0.2.7 https"},
			{"", "127.0.0.1 http"},
			{"X-Forwarded-For: unknown\r\n", refused},
			{"X-Forwarded-For: 192.0.2.7\r\nx-forwarded-for: 192.0.2.8\r\n", "192.0.2.8 http"},
		} {
			if got := exchange(c, start+r.fields); got != r.want {
				t.Errorf("%q, %q: %q", start, r, got)
			}
		}
	}
}

// recording is a listener and its connection from 10.0.0.1, which has received a text.
type recording struct {
	net.Listener
	conn recordedConn
}

func (r recording) Accept() (net.Conn, error) { return r.conn, nil }

type recordedConn struct {
	net.Conn
	text io.Reader
}

func (c recordedConn) Read(b []byte) (int, error) { return c.text.Read(b) }
func (c recordedConn) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }

// FuzzListener checks that a client's bytes after a header arrive unchanged and do not change its address, and that any other
// bytes lose at most a header.
func FuzzListener(f *testing.F) {
	for _, text := range []string{version1, version2, version2[:20], signature, "PROXY", starts[0], strings.Repeat("P", 300)} {
		f.Add([]byte(text))
	}
	p := trust(f, "10.0.0.1", "proxy-protocol", noLog)
	receive := func(header string, text []byte) (rest []byte, from string, err error) {
		c, _ := p.Listener(recording{conn: recordedConn{text: strings.NewReader(header + string(text))}}).Accept() // never fails
		rest, err = io.ReadAll(c)
		return rest, c.RemoteAddr().String(), err
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, header := range []string{version1, version2} {
			if rest, from, err := receive(header, text); err != nil || from != "192.0.2.7:0" || !bytes.Equal(rest, text) {
				t.Errorf("after %q: %q from %s, %v", header, rest, from, err)
			}
		}
		rest, from, err := receive("", text)
		hasHeader := bytes.HasPrefix(text, []byte("PROXY")) || bytes.HasPrefix(text, []byte(signature))
		if !bytes.HasSuffix(text, rest) || !hasHeader && (err != nil || len(rest) != len(text) || from != "10.0.0.1:1") {
			t.Errorf("%q from %s, %v", rest, from, err)
		}
	})
}
