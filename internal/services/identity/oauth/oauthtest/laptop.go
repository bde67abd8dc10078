package oauthtest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/oauth"
)

// Laptop is a person's browser, and a program that acts like `aws login`.
type Laptop struct {
	T        testing.TB
	Address  string // of the installation, as the program knows it
	Now      func() time.Time
	Browser  *http.Client // follows redirects only between the steps of a sign-in
	Request  url.Values   // the program's authorization request
	Verifier string
	Key      *ecdsa.PrivateKey
	// RefreshToken is set by Redeem.
	RefreshToken string
}

// NewLaptop returns a laptop whose program waits on a loopback port. Nothing connects to this port.
func NewLaptop(t testing.TB, address string, now func() time.Time) *Laptop {
	l := &Laptop{T: t, Address: address, Now: now, Verifier: oauth2.GenerateVerifier(), Key: newKey()}
	l.Request = url.Values{
		"response_type": {"code"}, "client_id": {oauth.SameDevice}, "redirect_uri": {"http://127.0.0.1:1/oauth/callback"}, "state": {rand.Text()},
		"scope": {"openid"}, "code_challenge_method": {"SHA-256"}, "code_challenge": {oauth2.S256ChallengeFromVerifier(l.Verifier)},
	}
	l.Browser = &http.Client{
		Jar: must.Get(cookiejar.New(nil)), Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			if next.URL.Query().Has("iss") {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	return l
}

// Page is the response at which the browser has stopped.
type Page struct {
	Status int
	Header http.Header
	Text   string // with HTML's escapes resolved
}

// Answer returns the parameters of a redirect to the program.
func (p Page) Answer() url.Values { return must.Get(url.Parse(p.Header.Get("Location"))).Query() }

var ticketField = regexp.MustCompile(`name="ticket" value="([^"]*)"`)

// Ticket returns "" unless the page asks the question.
func (p Page) Ticket() string {
	if found := ticketField.FindStringSubmatch(p.Text); found != nil {
		return found[1]
	}
	return ""
}

func (l *Laptop) read(response *http.Response, err error) Page {
	l.T.Helper()
	must.Do(l.T, err)
	defer func() { _ = response.Body.Close() }()
	return Page{response.StatusCode, response.Header, html.UnescapeString(string(must.Get(io.ReadAll(response.Body))))}
}

// Open opens an address in the browser.
func (l *Laptop) Open(address string) Page {
	l.T.Helper()
	return l.read(l.Browser.Get(address))
}

// Begin opens the program's request in the browser.
func (l *Laptop) Begin() Page {
	l.T.Helper()
	return l.Open(l.Address + oauth.AuthorizePath + "?" + l.Request.Encode())
}

// BeginUntil is like Begin, but returns the first URL that contains a text, without opening it.
func (l *Laptop) BeginUntil(text string) *url.URL {
	l.T.Helper()
	stopping, browser := *l, *l.Browser
	stopping.Browser, browser.CheckRedirect = &browser, func(next *http.Request, _ []*http.Request) error {
		if strings.Contains(next.URL.String(), text) {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return must.Get(url.Parse(stopping.Begin().Header.Get("Location")))
}

// Submit answers the question. role may be empty.
func (l *Laptop) Submit(question Page, answer, role string) Page {
	l.T.Helper()
	if question.Ticket() == "" {
		l.T.Fatalf("the page asks no question: %d\n%s", question.Status, question.Text)
	}
	return l.read(l.Browser.PostForm(l.Address+oauth.ConfirmationPath, url.Values{"ticket": {question.Ticket()}, "answer": {answer}, "role": {role}}))
}

// Code goes through the browser's part of a sign-in.
func (l *Laptop) Code() string {
	l.T.Helper()
	return l.Submit(l.Begin(), "yes", "").Answer().Get("code")
}

// Tokens is an answer to the program.
type Tokens struct {
	AccessToken                      struct{ AccessKeyID, SecretAccessKey, SessionToken string }
	TokenType, RefreshToken, IDToken string
	ExpiresIn                        int

	Status                    int    `json:"-"`
	Exception, Error, Message string // of a failure
}

// Credentials returns the session.
func (t Tokens) Credentials() aws.Credentials {
	return aws.Credentials{AccessKeyID: t.AccessToken.AccessKeyID, SecretAccessKey: t.AccessToken.SecretAccessKey, SessionToken: t.AccessToken.SessionToken}
}

// Proof returns a DPoP proof for a request to a URL.
func (l *Laptop) Proof(to string) string {
	options := (&jose.SignerOptions{EmbedJWK: true}).WithType("dpop+jwt")
	return sign(l.Key, options, map[string]any{"htm": "POST", "htu": to, "iat": l.Now().Unix(), "jti": rand.Text()})
}

// Post sends a request of the program. It can be called from any goroutine.
func (l *Laptop) Post(path string, body map[string]string, proofs ...string) (t Tokens) {
	r := must.Get(http.NewRequest(http.MethodPost, l.Address+path, bytes.NewReader(must.Get(json.Marshal(body)))))
	r.Header = http.Header{"Content-Type": {"application/json"}, "Dpop": slices.Clone(proofs)}
	client := &http.Client{Transport: l.Browser.Transport}
	if body["clientId"] == oauth.Console { // it runs in the browser
		client = l.Browser
	}
	response, err := client.Do(r)
	if err != nil {
		return Tokens{Message: err.Error()}
	}
	defer func() { _ = response.Body.Close() }()
	if err := json.NewDecoder(response.Body).Decode(&t); err != nil {
		t.Message = err.Error()
	}
	t.Status, t.Exception = response.StatusCode, response.Header.Get("X-Amzn-ErrorType")
	return t
}

// Redemption returns the body that redeems a code.
func (l *Laptop) Redemption(code string) map[string]string {
	return map[string]string{
		"clientId": l.Request.Get("client_id"), "grantType": "authorization_code", "code": code, "codeVerifier": l.Verifier,
		"redirectUri": l.Request.Get("redirect_uri"),
	}
}

// Redeem redeems a code.
func (l *Laptop) Redeem(code string) Tokens {
	t := l.Post(oauth.TokenPath, l.Redemption(code), l.Proof(l.Address+oauth.TokenPath))
	if t.RefreshToken != "" {
		l.RefreshToken = t.RefreshToken
	}
	return t
}

// SignIn goes through a whole sign-in, which must succeed.
func (l *Laptop) SignIn() Tokens {
	l.T.Helper()
	t := l.Redeem(l.Code())
	if t.Status != http.StatusOK {
		l.T.Fatalf("redeeming the code: %+v", t)
	}
	return t
}

// Renewal returns the body that renews the session.
func (l *Laptop) Renewal() map[string]string {
	return map[string]string{"clientId": l.Request.Get("client_id"), "grantType": "refresh_token", "refreshToken": l.RefreshToken}
}

// Renew asks for the next session.
func (l *Laptop) Renew() Tokens {
	return l.Post(oauth.TokenPath, l.Renewal(), l.Proof(l.Address+oauth.TokenPath))
}

// LogOut ends the sign-in.
func (l *Laptop) LogOut() Tokens {
	return l.Post(oauth.RevokePath, map[string]string{"refreshToken": l.RefreshToken}, l.Proof(l.Address+oauth.RevokePath))
}
