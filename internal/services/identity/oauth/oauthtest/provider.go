// Package oauthtest has the other parties of a sign-in through the installation: a browser with a program, and a provider that asks nobody.
package oauthtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"keyward/internal/keywardtest/must"
)

// ClientID is the Provider's only client.
const ClientID = "keyward"

// Provider is an identity provider that vouches for Ada, a member of "ops". It accepts each refresh token once.
type Provider struct {
	Issuer string
	now    func() time.Time
	key    *ecdsa.PrivateKey

	mu     sync.Mutex // guards the following fields
	state  State
	codes  map[string]url.Values // the authorization requests
	tokens map[string]bool
}

// State is the part of a Provider that tests read and change.
type State struct {
	Claims    map[string]any
	NoRefresh bool     // it issues no refresh tokens
	Down      bool     // its token endpoint fails
	Refuses   bool     // it refuses refresh tokens
	Error     string   // its token endpoint answers with this code
	Before    func()   // is called before each request for tokens, without a lock; may be nil
	Requests  int      // for tokens
	Issued    []string // all tokens
}

// NewProvider starts a provider with a clock.
func NewProvider(t testing.TB, now func() time.Time) *Provider {
	p := &Provider{now: now, key: newKey(), codes: map[string]url.Values{}, tokens: map[string]bool{}}
	p.state.Claims = map[string]any{"sub": "7", "email": "ada@example.com", "email_verified": true, "groups": []string{"ops"}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /authorize", p.authorize)
	mux.HandleFunc("POST /token", p.token)
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusOK, map[string]any{
			"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys", "authorization_endpoint": p.Issuer + "/authorize", "token_endpoint": p.Issuer + "/token",
			"keys": []jose.JSONWebKey{{Key: &p.key.PublicKey, Use: "sig"}},
		})
	})
	server := httptest.NewUnstartedServer(mux)
	p.Issuer = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// Change changes the state.
func (p *Provider) Change(change func(*State)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.state)
}

// State returns the state.
func (p *Provider) State() (s State) {
	p.Change(func(present *State) { s = *present })
	return s
}

func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	code, query := rand.Text(), r.URL.Query()
	p.Change(func(*State) { p.codes[code] = query })
	http.Redirect(w, r, query.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": {query.Get("state")}}.Encode(), http.StatusFound)
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	if before := p.State().Before; before != nil {
		before()
	}
	code, token := r.FormValue("code"), r.FormValue("refresh_token")
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Requests++
	asked := p.codes[code]
	switch {
	case p.state.Down:
		w.WriteHeader(http.StatusBadGateway)
	case p.state.Error != "":
		respond(w, http.StatusUnauthorized, map[string]any{"error": p.state.Error})
	case asked.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")), p.tokens[token] && !p.state.Refuses:
		delete(p.codes, code)
		delete(p.tokens, token)
		respond(w, http.StatusOK, p.issue(asked.Get("nonce")))
	default:
		respond(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant"})
	}
}

func (p *Provider) issue(nonce string) map[string]any {
	claims := map[string]any{"iss": p.Issuer, "aud": ClientID, "nonce": nonce, "iat": p.now().Unix(), "exp": p.now().Unix() + 3600}
	maps.Copy(claims, p.state.Claims)
	id, access, refresh := sign(p.key, nil, claims), rand.Text(), rand.Text()
	p.state.Issued, p.tokens[refresh] = append(p.state.Issued, id, access, refresh), true
	tokens := map[string]any{"token_type": "Bearer", "id_token": id, "access_token": access}
	if !p.state.NoRefresh {
		tokens["refresh_token"] = refresh
	}
	return tokens
}

func respond(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // the client has gone if this fails
}

func newKey() *ecdsa.PrivateKey { return must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func sign(key *ecdsa.PrivateKey, options *jose.SignerOptions, claims map[string]any) string {
	return must.Get(jwt.Signed(must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, options))).Claims(claims).Serialize())
}
