package xks_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/base/secret"
)

// caller is a client that observes its connections.
type caller struct {
	t        *testing.T
	proxy    *xkstest.Proxy
	endpoint *xks.Endpoint
	dials    atomic.Int32
	refuse   atomic.Bool   // makes dialling fail
	closed   chan struct{} // gets an element when the client closes a connection
}

type observedConn struct {
	net.Conn
	closed  chan<- struct{}
	writing *sync.Mutex
}

func (c observedConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.Conn.Write(p)
}

// Read waits for a Write in progress, because net/http drops a connection whose writer has not returned 50 ms after the answer.
func (c observedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.writing.Lock()
	defer c.writing.Unlock()
	return n, err
}

func (c observedConn) Close() error {
	err := c.Conn.Close()
	if err == nil {
		c.closed <- struct{}{}
	}
	return err
}

func newCaller(t *testing.T) *caller {
	t.Parallel()
	c := &caller{t: t, proxy: xkstest.Start(t), closed: make(chan struct{}, 10)}
	n := c.proxy.Network()
	n.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if c.refuse.Load() {
			return nil, net.ErrClosed
		}
		c.dials.Add(1)
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return observedConn{conn, c.closed, new(sync.Mutex)}, err
	}
	c.endpoint = n.Endpoint("https://" + xkstest.Host)
	t.Cleanup(c.endpoint.Close)
	return c
}

func (c *caller) client() *xks.Client {
	return c.endpoint.Client(xks.PathSuffix, "us-east-1", xkstest.AccessKeyID, secret.FromString(xkstest.Secret))
}

// health makes a call, and checks its result and the number of connections so far.
func (c *caller) health(want xks.Cause, dials int32) {
	c.t.Helper()
	if _, err := c.client().Health(c.t.Context(), xks.RequestMetadata{}); xks.CauseOf(err) != want || want == "" && err != nil || c.dials.Load() != dials {
		c.t.Fatalf("%v after %d connections, want %q after %d", err, c.dials.Load(), want, dials)
	}
}

// answerOnce makes the proxy answer the next request with text. It keeps the connection open, and sends it to the result.
func (c *caller) answerOnce(text string) <-chan net.Conn {
	taken := make(chan net.Conn, 1)
	c.proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) {
		c.proxy.Misbehave(nil)
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, text)
		taken <- conn
		_, _ = io.Copy(io.Discard, conn)
	})
	return taken
}

func healthAnswer(status, field string) string {
	body, _ := json.Marshal(xkstest.Health(status))
	return fmt.Sprintf("HTTP/1.1 200 OK\r\n%sContent-Length: %d\r\n\r\n%s", field, len(body), body)
}

func TestConnectionIsKeptUntilOneSideClosesIt(t *testing.T) {
	c := newCaller(t)
	c.health("", 1)
	c.health("", 1)
	c.proxy.CloseClientConnections()
	<-c.closed
	c.health("", 2)
	c.endpoint.Close()
	<-c.closed
	c.health("", 3)
	<-c.closed
}

// After a failover, the old connections look open until data is sent on them.
func TestRepeatedCallTakesANewConnection(t *testing.T) {
	c := newCaller(t)
	const connections = 4
	var old sync.Map // by the client's address
	var arrived, callers sync.WaitGroup
	arrived.Add(connections)
	c.proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) {
		old.Store(r.RemoteAddr, true)
		arrived.Done()
		arrived.Wait()
		c.proxy.Behave(w, r)
	})
	for range connections {
		callers.Go(func() { _, _ = c.client().Health(t.Context(), xks.RequestMetadata{}) })
	}
	callers.Wait()
	c.proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) {
		if _, dead := old.Load(r.RemoteAddr); dead {
			panic(http.ErrAbortHandler)
		}
		c.proxy.Behave(w, r)
	})
	c.health("", connections+1)
	c.health("", connections+1)
}

func TestNoCallGetsAnAnswerThatCameBeforeIt(t *testing.T) {
	c := newCaller(t)
	taken := c.answerOnce(healthAnswer(xks.Active, ""))
	c.health("", 1)
	if _, err := io.WriteString(<-taken, healthAnswer(xks.Unavailable, "")); err != nil {
		t.Fatal(err)
	}
	<-c.closed
	c.health("", 2)
}

func TestAnswersThatEndAConnection(t *testing.T) {
	good := healthAnswer(xks.Active, "")
	for name, a := range map[string]struct {
		text string
		want xks.Cause
	}{
		"two answers":   {good + healthAnswer(xks.Unavailable, ""), ""},
		"hints, closed": {"HTTP/1.1 103 Early Hints\r\n\r\n" + healthAnswer(xks.Active, "Connection: close\r\n"), ""},
		"many hints":    {strings.Repeat("HTTP/1.1 100 Continue\r\n\r\n", 5000) + good, xks.InvalidResponse},
		"long head":     {healthAnswer(xks.Active, "A: "+strings.Repeat("a", xks.MaxBody)+"\r\n"), xks.InvalidResponse},
		"long body":     {healthAnswer(strings.Repeat("a", xks.MaxBody), ""), xks.InvalidResponse},
		"upgrade":       {"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n", xks.InvalidResponse},
		"not HTTP":      {"SSH-2.0\r\n", xks.InvalidResponse},
		"redirect":      {"HTTP/1.1 307 Temporary Redirect\r\nLocation: /\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", xks.InvalidResponse},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCaller(t)
			c.answerOnce(a.text)
			c.health(a.want, 1)
			<-c.closed
			c.health("", 2)
		})
	}
}

func TestCallerThatLeavesClosesItsConnection(t *testing.T) {
	c := newCaller(t)
	ctx, leave := context.WithCancel(t.Context())
	taken := c.answerOnce("")
	go func() { <-taken; leave() }()
	if _, err := c.client().Health(ctx, xks.RequestMetadata{}); err != context.Canceled {
		t.Errorf("%v, want the context's error", err)
	}
	<-c.closed
	c.health("", 2)
}

func TestProxyThatRequiresAClientCertificate(t *testing.T) {
	c := newCaller(t)
	c.proxy.TLS.ClientAuth = tls.RequireAnyClientCert
	c.health(xks.BadTLS, 1)
}

func TestConnectionThatOpensLateIsUsed(t *testing.T) {
	c := newCaller(t)
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan struct{})
	c.proxy.TLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { leave(); <-left; return nil, nil }
	if _, err := c.client().Health(ctx, xks.RequestMetadata{}); err != context.Canceled {
		t.Errorf("%v, want the context's error", err)
	}
	close(left)
	c.refuse.Store(true)
	for { // until the handshake has ended
		_, err := c.client().Health(t.Context(), xks.RequestMetadata{})
		if err == nil {
			return
		}
		if len(c.closed) > 0 || xks.CauseOf(err) != xks.Unreachable {
			t.Fatalf("the connection was not kept: %v", err)
		}
	}
}

func TestFailedDialsDoNotUseUpTheLimit(t *testing.T) {
	c := newCaller(t)
	c.refuse.Store(true)
	for range 1000 {
		c.health(xks.Unreachable, 0)
	}
	c.refuse.Store(false)
	c.health("", 1)
}

func TestKeyIDCannotAddAHeader(t *testing.T) {
	c := newCaller(t)
	if _, err := c.client().KeyMetadata(t.Context(), xks.RequestMetadata{}, "a HTTP/1.1\r\nA: "); err == nil || c.dials.Load() > 0 {
		t.Errorf("%v after %d connections, want an error before the first", err, c.dials.Load())
	}
}

func TestTextAfterAnAnswerIsNotLogged(t *testing.T) {
	c := newCaller(t)
	var logged strings.Builder
	usual := log.Writer()
	defer log.SetOutput(usual)
	log.SetOutput(xks.LogFilter{To: &logged})
	c.answerOnce(healthAnswer(xks.Active, "") + "secret text")
	c.health("", 1)
	<-c.closed
	log.SetOutput(usual) // other tests also log
	if got := logged.String(); got == "" || strings.Contains(got, "secret text") {
		t.Errorf("the log has %q", got)
	}
}
