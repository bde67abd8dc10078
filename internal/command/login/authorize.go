package login

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"golang.org/x/oauth2"

	"keyward/internal/services/identity/oauth"
)

// ErrOtherIssuer is returned if a code does not come from the installation that the person has named. A false installation causes that by
// redirecting the browser to the real one (RFC 9700, section 4.4).
var ErrOtherIssuer = errors.New("the browser signed in at another server")

// authorization is a request for a code of the installation (RFC 6749, section 4.1.1).
type authorization struct {
	clientID    string
	redirectURI string
	role        string // a name or an ARN; empty if the person chooses in the browser
	state       string
	verifier    string
}

func newAuthorization(clientID, role string) *authorization {
	return &authorization{clientID: clientID, role: role, state: rand.Text(), verifier: oauth2.GenerateVerifier()}
}

// SignInBrowser signs in through the installation, with a browser on this machine. It listens on a free port if port is 0, and passes the
// address that the person must open to show. The role may be empty.
func (s *Session) SignInBrowser(ctx context.Context, role string, port uint16, show func(address string)) (Caller, error) {
	a := newAuthorization(oauth.SameDevice, role)
	answer, err := awaitBrowser(ctx, port, func(redirectURI string) {
		a.redirectURI = redirectURI
		show(s.address(a))
	})
	if err != nil {
		return Caller{}, err
	}
	return s.complete(ctx, a, answer)
}

// SignInRemote is SignInBrowser for a browser on any machine. ask shows the address, and returns the text that the person copies from the last page.
func (s *Session) SignInRemote(ctx context.Context, role string, ask func(address string) (string, error)) (Caller, error) {
	a := newAuthorization(oauth.CrossDevice, role)
	a.redirectURI = s.Provider.URL + oauth.ConfirmationPath
	text, err := ask(s.address(a))
	if err != nil {
		return Caller{}, fmt.Errorf("reading the code: %w", err)
	}
	query, decodeErr := base64.StdEncoding.DecodeString(text)
	answer, parseErr := url.ParseQuery(string(query))
	if decodeErr != nil || parseErr != nil || !answer.Has("code") {
		return Caller{}, errors.New("the code is incomplete: copy the whole code from the browser")
	}
	return s.complete(ctx, a, answer)
}

// address returns the URL at which the browser begins.
func (s *Session) address(a *authorization) string {
	query := url.Values{
		"response_type": {"code"}, "client_id": {a.clientID}, "redirect_uri": {a.redirectURI}, "scope": {"openid " + oauth.HourScope}, "state": {a.state},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(a.verifier)}, "code_challenge_method": {"S256"}, "provider": {s.Provider.ID},
	}
	if a.role != "" {
		query.Set("role", a.role)
	}
	return s.Installation.Endpoint + oauth.AuthorizePath + "?" + query.Encode()
}

// complete checks the browser's answer, and only then redeems its code.
func (s *Session) complete(ctx context.Context, a *authorization, answer url.Values) (Caller, error) {
	switch {
	case !SameAddress(answer.Get("iss"), s.Installation.Endpoint): // RFC 9207, section 2.4
		return Caller{}, fmt.Errorf("%w: its response is from %q instead of %s", ErrOtherIssuer, answer.Get("iss"), s.Installation.Endpoint)
	case answer.Get("state") != a.state:
		return Caller{}, errOtherState
	case answer.Has("error"):
		return Caller{}, fmt.Errorf("%s rejected the sign-in: %q", s.Installation.Endpoint, cmp.Or(answer.Get("error_description"), answer.Get("error")))
	}
	return s.redeem(ctx, a, answer.Get("code"))
}

// SameAddress reports whether two URLs without a path name the same server.
func SameAddress(a, b string) bool {
	normal := func(address string) string {
		address = strings.ToLower(address)
		if strings.HasPrefix(address, "https://") {
			return strings.TrimSuffix(address, ":443")
		}
		return strings.TrimSuffix(address, ":80")
	}
	return normal(a) == normal(b)
}
