package xks

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"keyward/internal/api/fair"
	"keyward/internal/base/certexpiry"
)

const (
	maxConnections = 512
	idleTimeout    = 90 * time.Second
	// maxAge ends connections that are never idle for long, so that a renewed certificate or a new address of the proxy is noticed.
	maxAge = 10 * time.Minute
	// dialGrace is how long a connection may go on opening after its request has given up. A later request then uses it.
	dialGrace = 5 * time.Second
)

// Endpoint holds the connections to a proxy. They use HTTP/1.1: with HTTP/2 all calls would share one, and fail together if it died silently.
type Endpoint struct {
	network *Network
	host    string
	slots   fair.Queue // one for each request under way, on the current transport or an earlier one
	current atomic.Pointer[transport]
	closed  atomic.Bool
	chain   atomic.Pointer[[]*x509.Certificate]
}

// transport is a set of connections that are given up together: after maxAge, or when the proxy may have failed over. Otherwise each
// would show that it is dead only by failing a call.
type transport struct {
	http.Transport
	created time.Time
	proven  atomic.Pointer[time.Time] // when the last request that got an answer began
}

// Endpoint returns the Endpoint of "https://HOST". It opens connections when calls need them.
func (n *Network) Endpoint(endpoint string) *Endpoint {
	e := &Endpoint{network: n, host: hostOf(endpoint), slots: fair.Queue{Slots: maxConnections}}
	e.current.Store(e.newTransport())
	return e
}

// newTransport returns a transport that ignores HTTPS_PROXY. It is used without an http.Client, so it follows no redirects.
func (e *Endpoint) newTransport() *transport {
	t := &transport{created: time.Now(), Transport: http.Transport{
		DialTLSContext: e.connect, MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections, IdleConnTimeout: idleTimeout,
		MaxResponseHeaderBytes: MaxBody, DisableCompression: true,
	}}
	t.proven.Store(&t.created)
	return t
}

// retire makes later requests open new connections, unless another request has retired t already.
func (e *Endpoint) retire(t *transport) {
	e.current.CompareAndSwap(t, e.newTransport())
	t.CloseIdleConnections()
}

// Close closes the connections. Calls that are under way finish first.
func (e *Endpoint) Close() {
	e.closed.Store(true)
	e.current.Load().CloseIdleConnections()
}

// CertificateEnd returns when the certificate of the newest connection expires, or nil before the first one.
func (e *Endpoint) CertificateEnd() *time.Time {
	if chain := e.Chain(); chain != nil {
		return new(chain[0].NotAfter)
	}
	return nil
}

// Chain returns the certificates of the newest handshake that succeeded or failed because of an expiry, or nil.
func (e *Endpoint) Chain() []*x509.Certificate {
	return *cmp.Or(e.chain.Load(), new([]*x509.Certificate))
}

// answer is the result of a request.
type answer struct {
	status int
	body   []byte
	err    error
}

// progress records how far a request has come, which decides the cause of its failure.
type progress struct {
	ifLate            atomic.Value // the Cause if time ends before there is a connection
	connected, reused bool
	begun             atomic.Bool // a byte of the answer has arrived
}

type progressKey struct{}

// trace returns the context for a request that updates p.
func (p *progress) trace(ctx context.Context) context.Context {
	p.ifLate.Store(TimedOut)
	return httptrace.WithClientTrace(context.WithValue(ctx, progressKey{}, p), &httptrace.ClientTrace{
		GetConn:              func(string) { p.connected, p.reused = false, false },
		GotConn:              func(c httptrace.GotConnInfo) { p.connected, p.reused = true, c.Reused },
		GotFirstResponseByte: func() { p.begun.Store(true) },
	})
}

// send exchanges a request for its answer within the Network's timeout. repeat reports a network timeout, which AWS tries once more: time
// ended before there was a connection, or a reused connection was closed. The repetition takes none of the older connections.
func (e *Endpoint) send(request *http.Request) (a answer, repeat bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(request.Context(), e.network.timeout())
	defer cancel()
	slot, err := e.slots.Acquire(ctx)
	if err != nil {
		return answer{err: &Failure{TimedOut, err}}, true
	}
	defer slot.Release()
	var p progress
	t := e.current.Load()
	a = t.exchange(request.WithContext(p.trace(ctx)))
	if e.closed.Load() || t != e.current.Load() || began.Sub(t.created) > maxAge {
		e.retire(t)
	}
	late := ctx.Err() != nil
	switch {
	case a.err == nil:
		t.proven.Store(&began)
		return a, false
	case request.Context().Err() != nil: // the caller has left
		return a, false
	case late && !p.connected:
		return answer{err: &Failure{p.ifLate.Load().(Cause), a.err}}, true
	}
	a.err = explain(a.err, late, p.begun.Load())
	switch cause := CauseOf(a.err); {
	case !p.reused || p.begun.Load():
	case cause == Broken:
		e.retire(t)
		return a, true
	case cause == TimedOut && !t.proven.Load().After(began): // a proxy that is only slow has answered on other connections meanwhile
		e.retire(t)
	}
	return a, false
}

// exchange reads at most MaxBody+1 bytes of the answer's body.
func (t *transport) exchange(request *http.Request) answer {
	response, err := t.RoundTrip(request)
	if err != nil {
		return answer{err: err}
	}
	defer func() { _ = response.Body.Close() }() // it is only read
	a := answer{status: response.StatusCode}
	if a.status != http.StatusSwitchingProtocols { // its body is the connection, without a timeout
		a.body, a.err = io.ReadAll(io.LimitReader(response.Body, MaxBody+1))
	}
	return a
}

// connect opens a connection. ctx has the values of a request's context, but does not end with it.
func (e *Endpoint) connect(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, e.network.timeout()+dialGrace)
	defer cancel()
	p := ctx.Value(progressKey{}).(*progress)
	p.ifLate.Store(Broken)
	places, err := e.network.places(ctx, e.host)
	if err != nil {
		return nil, err
	}
	p.ifLate.Store(Unreachable)
	plain, err := e.network.dial(ctx, places)
	if err != nil {
		return nil, err
	}
	p.ifLate.Store(TimedOut)
	secure := tls.Client(plain, &tls.Config{ServerName: e.host, RootCAs: e.network.roots(), MinVersion: tls.VersionTLS12})
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = plain.Close() // the handshake's error says more
		if isBroken(err) {
			return nil, &Failure{Broken, err}
		}
		if expired := certexpiry.Rejected(err); expired != nil {
			e.chain.Store(&expired)
		}
		return nil, &Failure{BadTLS, err}
	}
	e.chain.Store(&secure.ConnectionState().VerifiedChains[0])
	return conn{secure}, nil
}

// conn is a connection to a proxy.
type conn struct{ *tls.Conn }

// Write reports no error. Whatever makes it fail also ends Read, whose result says more: it may be an alert or an early refusal.
func (c conn) Write(data []byte) (int, error) {
	_, _ = c.Conn.Write(data)
	return len(data), nil
}

// Close sends no TLS alert, which could block.
func (c conn) Close() error { return c.NetConn().Close() }
