package login

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"golang.org/x/oauth2"
)

// personTimeout is how long a person may take to sign in.
const personTimeout = 10 * time.Minute

var (
	errNotInTime  = errors.New("the sign-in was not completed in time")
	errOtherState = errors.New("the state in the browser's response belongs to another sign-in")
)

// SignInBrowser runs the authorization code flow with PKCE and a redirect to this machine (RFC 8252, section 7.3). It listens on a free port if
// port is 0, and passes the address that the person must open to show.
func (c *Client) SignInBrowser(ctx context.Context, port uint16, show func(address string)) (Tokens, error) {
	config, ctx := c.oauth(ctx)
	state, nonce, verifier := rand.Text(), rand.Text(), oauth2.GenerateVerifier()
	query, err := awaitBrowser(ctx, port, func(redirectURI string) {
		config.RedirectURL = redirectURI
		show(config.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("nonce", nonce)))
	})
	if err != nil {
		return Tokens{}, err
	}
	switch {
	case query.Get("state") != state:
		return Tokens{}, errOtherState
	case query.Get("iss") != c.Issuer && (query.Has("iss") || c.endpoints.AnswersWithIssuer): // RFC 9207, section 2.4
		return Tokens{}, fmt.Errorf("the browser's response has the issuer %q instead of %q", query.Get("iss"), c.Issuer)
	case query.Has("error"):
		return Tokens{}, c.refusal(query.Get("error"), query.Get("error_description"))
	}
	answer, err := config.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(verifier))
	if err != nil {
		return Tokens{}, c.explain(err)
	}
	return c.verify(ctx, answer, nonce)
}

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

// HasDeviceFlow reports whether the provider offers SignInDevice.
func (c *Client) HasDeviceFlow() bool { return c.endpoints.Device != "" }

// SignInDevice runs the device flow (RFC 8628). It passes the address that the person must open on any machine, and the code to enter there, to show.
func (c *Client) SignInDevice(ctx context.Context, show func(address, code string)) (Tokens, error) {
	ctx, cancel := context.WithTimeout(ctx, personTimeout)
	defer cancel()
	config, ctx := c.oauth(ctx)
	verifier := oauth2.GenerateVerifier() // Keycloak requires PKCE here too if a client has it; other providers ignore it
	request, err := config.DeviceAuth(ctx, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return Tokens{}, c.explain(err)
	}
	show(request.VerificationURI, request.UserCode)
	answer, err := config.DeviceAccessToken(ctx, request, oauth2.VerifierOption(verifier))
	if _, ofRequest := errors.AsType[*url.Error](err); errors.Is(err, context.DeadlineExceeded) && !ofRequest {
		return Tokens{}, errNotInTime
	} else if err != nil {
		return Tokens{}, c.explain(err)
	}
	return c.verify(ctx, answer, "")
}
