// Package emulator passes requests to another AWS emulator, for `keyward dev --forward`.
package emulator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"keyward/internal/base/fault"
)

const (
	dialTimeout = 5 * time.Second
	maxIdle     = 64 // connections, for suites that run in parallel

	// Limits of keyward's own requests. Moto loads a service at its first request.
	askTimeout = 30 * time.Second
	maxAnswer  = 16 << 20
)

// ParseURL checks the URL of an emulator.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		strings.ContainsAny(u.Host, `'"$`) { // the host is printed for shells
		return nil, errors.New("the emulator's URL must begin with http:// or https:// and a host")
	}

	if u.User != nil || u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("the emulator's URL can have only a host and a port, " +
			"because requests are forwarded unchanged")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// Proxy streams requests to an emulator, and its responses back.
type Proxy struct {
	target    *url.URL
	transport *http.Transport
	reverse   httputil.ReverseProxy

	open  context.Context // ends with Close
	close context.CancelFunc
}

// NewProxy returns a Proxy that calls reject for each request that the emulator does not answer, and
// rejected with the message of each error that the emulator blames on the request.
func NewProxy(
	target *url.URL, log *slog.Logger,
	reject func(http.ResponseWriter, *http.Request, *fault.Error), rejected func(message string),
) *Proxy {
	p := &Proxy{target: target}
	p.open, p.close = context.WithCancel(context.Background())

	p.transport = &http.Transport{ // ignores HTTP_PROXY
		DialContext:         dial,
		TLSHandshakeTimeout: dialTimeout,
		DisableCompression:  true,
		MaxIdleConnsPerHost: maxIdle,
	}

	p.reverse = httputil.ReverseProxy{
		Rewrite:   p.rewrite,
		Transport: p.transport,
		ErrorLog:  slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		ModifyResponse: func(r *http.Response) error {
			if message := peekError(r); message != "" {
				rejected(message)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil { // the client has left, or the server is stopping
				panic(http.ErrAbortHandler)
			}

			f := p.failure(err)
			log.Warn("forwarding a request failed", "error", f.Message)
			reject(w, r, f)
		},
	}
	return p
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The controller fails only if the connection is closed.
	controller := http.NewResponseController(w)
	setDeadline := func(t time.Time) {
		_ = controller.SetReadDeadline(t)
		_ = controller.SetWriteDeadline(t)
	}
	setDeadline(time.Time{}) // uploads and long polls outlast the limits of keyward's own requests

	// Otherwise the start of the response would close the body while the transport still reads it.
	_ = controller.EnableFullDuplex()

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(p.open, func() {
		cancel()
		setDeadline(time.Now())
	})
	defer stop()

	body := &requestBody{ReadCloser: r.Body}
	body.ended.Store(r.ContentLength == 0)
	r = r.WithContext(ctx)
	r.Body = body

	p.reverse.ServeHTTP(response{w, body}, r)
}

// ask sends a request of keyward's own.
func (p *Proxy) ask(
	ctx context.Context, method, path string, header http.Header, body io.Reader,
) (status int, answer []byte, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	defer context.AfterFunc(p.open, cancel)()

	request, err := http.NewRequestWithContext(ctx, method, p.target.String()+path, body)
	if err != nil {
		return 0, nil, err
	}
	request.Header = header

	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	answer, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	return response.StatusCode, answer, errors.Join(err, response.Body.Close())
}

// Close aborts the requests in progress, and closes the connections to the emulator.
func (p *Proxy) Close() {
	p.close()
	p.transport.CloseIdleConnections()
}

// rewrite changes only the destination. The Host header stays, because signatures cover it and
// emulators build URLs from it.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme = p.target.Scheme
	r.Out.URL.Host = p.target.Host

	// ReverseProxy has removed these headers, and any parameters that it cannot parse.
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	for name, values := range r.In.Header {
		if name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-") {
			r.Out.Header[name] = values
		}
	}
	lowerMetadata(r.Out.Header)
}

// failure explains why the emulator has not answered.
func (p *Proxy) failure(err error) *fault.Error {
	const code = "EmulatorUnavailable"

	if cause, ok := errors.AsType[dialError](err); ok {
		// After a status 5xx, Terraform would retry for many minutes before it showed the message.
		return &fault.Error{Code: code, Status: http.StatusFailedDependency, Message: fmt.Sprintf(
			"keyward cannot connect to the emulator at %s: %v. Start the emulator, or correct --forward.",
			p.target, cause)}
	}

	return &fault.Error{Code: code, Status: http.StatusBadGateway, Message: fmt.Sprintf(
		"keyward received no response from the emulator at %s: %v. Check --forward and the emulator's log.",
		p.target, err)}
}

// dialError is a failure to connect.
type dialError struct{ error }

// dial connects to the emulator, unless that would send the request in a circle.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, dialError{err}
	}

	own, ok := ctx.Value(http.LocalAddrContextKey).(net.Addr)
	if ok && own.String() == conn.RemoteAddr().String() {
		_ = conn.Close() // nothing was sent
		return nil, dialError{errors.New("that is keyward's own address")}
	}
	return conn, nil
}
