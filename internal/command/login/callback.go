package login

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// personTimeout is how long a person may take to sign in.
const personTimeout = 10 * time.Minute

var (
	errNotInTime  = errors.New("the sign-in was not completed in time")
	errOtherState = errors.New("the state in the browser's response belongs to another sign-in")
)

// awaitBrowser listens on a port of this machine, passes the redirect URI to begin, and returns the query with which the browser arrives.
func awaitBrowser(ctx context.Context, port uint16, begin func(redirectURI string)) (url.Values, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return nil, fmt.Errorf("waiting for the browser: %w", err)
	}
	answers, stop := receiveAnswer(listener)
	defer stop()
	begin("http://" + listener.Addr().String() + "/callback")
	select {
	case query := <-answers:
		return query, nil
	case <-time.After(personTimeout):
		return nil, errNotInTime
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// receiveAnswer serves the redirect URI until stop is called. The channel receives the query of the first request.
func receiveAnswer(listener net.Listener) (_ <-chan url.Values, stop func()) {
	answers := make(chan url.Values, 1)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /callback", func(w http.ResponseWriter, r *http.Request) {
		const page = "You can close this page. The result of the sign-in is in your terminal.\n"
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Length", strconv.Itoa(len(page)))
		_, _ = fmt.Fprint(w, page)
		_ = http.NewResponseController(w).Flush() // the page must be complete before stop closes the connection
		select {
		case answers <- r.URL.Query():
		default:
		}
	})
	server := &http.Server{Handler: routes, ReadHeaderTimeout: requestTimeout}
	go func() { _ = server.Serve(listener) }() // ends with Close
	return answers, func() { _ = server.Close() }
}
