package oidc

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"keyward/internal/base/secret"
)

type object = map[string]any

const clientSecret = "a+b/c=d %41:&"

// habits are the ways in which providers differ or fail.
type habits struct {
	method          string // that the client must use: "basic", "post", or "" for none
	token, userinfo object // claims besides the usual ones
	signedUserinfo  bool
	noIDToken       bool
	tokenStatus     int // with tokenBody, instead of tokens
	tokenBody       string
	userinfoStatus  int
}

// partner is a provider that accepts any code and refresh token, and the installation's client there.
type partner struct {
	*Verifier
	t      *testing.T
	client Client
	key    *ecdsa.PrivateKey

	mu       sync.Mutex // guards the following fields
	habits   habits
	requests int // for tokens
}

func newPartner(t *testing.T, h habits) *partner {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &partner{Verifier: NewVerifier(nil, time.Now), t: t, key: key, habits: h}
	server := httptest.NewUnstartedServer(p)
	p.client = Client{Issuer: "http://" + server.Listener.Addr().String(), ID: "keyward", RedirectURI: "http://127.0.0.1/back", GroupsClaim: "groups"}
	if h.method != "" {
		p.client.Secret = secret.FromString(clientSecret)
	}
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// change replaces the habits, and returns the number of requests for tokens so far.
func (p *partner) change(h habits) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.habits = h
	return p.requests
}

func (p *partner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	h, issuer := p.habits, "http://"+r.Host
	userinfo := object{"sub": "7"}
	maps.Copy(userinfo, h.userinfo)
	switch {
	case r.URL.Path == "/token":
		p.serveTokens(w, r)
	case r.URL.Path != "/userinfo":
		_ = json.NewEncoder(w).Encode(object{
			"issuer": issuer, "jwks_uri": issuer, "authorization_endpoint": issuer + "/authorize?tenant=a", "token_endpoint": issuer + "/token",
			"userinfo_endpoint": issuer + "/userinfo", "keys": []jose.JSONWebKey{{Key: &p.key.PublicKey}},
		})
	case r.Header.Get("Authorization") != "Bearer access":
		w.WriteHeader(http.StatusUnauthorized)
	case h.userinfoStatus != 0:
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(h.userinfoStatus)
	case h.signedUserinfo:
		w.Header().Set("Content-Type", "application/jwt")
		userinfo["iss"] = issuer
		_, _ = fmt.Fprint(w, p.sign(userinfo))
	default:
		_ = json.NewEncoder(w).Encode(userinfo)
	}
}

func (p *partner) serveTokens(w http.ResponseWriter, r *http.Request) {
	p.requests++
	h := p.habits
	_, inHeader, hasHeader := r.BasicAuth()
	if given := map[string]bool{
		"basic": inHeader == url.QueryEscape(clientSecret) && !r.PostForm.Has("client_secret"), // RFC 6749, section 2.3.1
		"post":  r.PostFormValue("client_secret") == clientSecret && !hasHeader,
		"":      r.PostFormValue("client_id") == "keyward" && !hasHeader,
	}; !given[h.method] {
		h.tokenStatus, h.tokenBody = http.StatusUnauthorized, `{"error":"invalid_client"}`
	}
	if h.tokenStatus != 0 {
		w.Header().Set("Location", "/token")
		w.WriteHeader(h.tokenStatus)
		_, _ = fmt.Fprint(w, h.tokenBody)
		return
	}
	claims := object{"iss": "http://" + r.Host, "sub": "7", "aud": "keyward", "nonce": "nonce", "iat": p.requests}
	maps.Copy(claims, h.token)
	tokens := object{"token_type": "Bearer", "access_token": "access", "refresh_token": fmt.Sprint("refresh", p.requests)}
	if !h.noIDToken {
		tokens["id_token"] = p.sign(claims)
	}
	_ = json.NewEncoder(w).Encode(tokens)
}

func (p *partner) sign(claims object) (token string) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, nil)
	if err == nil {
		token, err = jwt.Signed(signer).Claims(claims).Serialize()
	}
	if err != nil {
		p.t.Error(err)
	}
	return token
}

func (p *partner) exchange(query string) (*Identity, error) {
	answer, _ := url.ParseQuery(query)
	return p.Exchange(p.t.Context(), p.client, Attempt{Nonce: "nonce", Verifier: "verifier"}, answer)
}

func (p *partner) signIn() *Identity {
	p.t.Helper()
	who, err := p.exchange("code=1")
	if err != nil {
		p.t.Fatal(err)
	}
	return who
}

// personal returns a person's subject, the time of the sign-in, and the claims that do not describe the token.
func personal(who *Identity) string {
	var claims object
	_ = json.Unmarshal(who.Claims, &claims)
	for _, name := range []string{"iss", "aud", "nonce"} {
		delete(claims, name)
	}
	return strings.TrimPrefix(fmt.Sprint(claims), "map")
}

func TestClientSecret(t *testing.T) {
	for _, method := range []string{"", "basic", "post"} {
		p := newPartner(t, habits{method: method})
		post, err := p.CheckClient(t.Context(), p.client)
		if err != nil || post != (method == "post") {
			t.Errorf("%q: the check returns %t, %v", method, post, err)
		}
		for _, p.client.Post = range []bool{post, !post} { // an administrator may change the method at the provider
			if _, err := p.Refresh(t.Context(), p.client, p.signIn()); err != nil {
				t.Errorf("%q: %v", method, err)
			}
		}
		p.client.Secret, p.client.ID = secret.FromString("wrong"), "other"
		if _, err := p.CheckClient(t.Context(), p.client); kindOf(err) != "client" {
			t.Errorf("%q with a wrong client: %v", method, err)
		}
	}
}

func TestUserinfo(t *testing.T) {
	for want, h := range map[string]habits{
		"[groups:[a] iat:1 sub:7]":      {userinfo: object{"groups": []string{"a"}}},
		"[groups:signed iat:1 sub:7]":   {userinfo: object{"groups": "signed"}, signedUserinfo: true},
		"[groups:of token iat:1 sub:7]": {token: object{"groups": "of token"}, userinfo: object{"groups": "b"}},
		"[iat:1 sub:7]":                 {userinfo: object{"azp": "other", "amr": []string{"mfa"}, "SUB": "8", "ſub": "8"}},

		"[email:a email_verified:true iat:1 sub:7]": {token: object{"email": "a"}, userinfo: object{"email": "a", "email_verified": true}}, // Okta
		"[email:a iat:1 sub:7]":                     {token: object{"email": "a"}, userinfo: object{"email": "b", "email_verified": true}},
		"[email:b iat:1 sub:7]":                     {token: object{"email_verified": true}, userinfo: object{"email": "b"}},
	} {
		if got := personal(newPartner(t, h).signIn()); got != want {
			t.Errorf("the claims are %s, want %s", got, want)
		}
	}
}

// kindOf says who must act after an error.
func kindOf(err error) string {
	if _, ok := errors.AsType[*RefusedError](err); ok {
		return "refusal"
	} else if _, ok := errors.AsType[*ClientError](err); ok {
		return "client"
	} else if errors.Is(err, ErrUnreachable) {
		return "outage"
	}
	return fmt.Sprint(err)
}

func TestFailures(t *testing.T) {
	for _, c := range []struct {
		answer string
		habits
		want string
	}{
		{"code=1&iss=https://other.example.com", habits{}, "specifies a different issuer"},
		{"error=access_denied", habits{}, "refusal"},
		{"error=invalid_scope", habits{}, "client"},
		{"error=temporarily_unavailable", habits{}, "outage"},
		{"code=1", habits{tokenStatus: 400, tokenBody: `{"error":"invalid_grant","error_description":"quoted"}`}, "refusal"},
		{"code=1", habits{tokenStatus: 400, tokenBody: `{"error":"quoted <b>"}`}, "refusal"},
		{"code=1", habits{tokenStatus: 400, tokenBody: `{"error":"invalid_request","error_description":"client_secret is missing."}`}, "client"},
		{"code=1", habits{method: "basic", tokenStatus: 400, tokenBody: `{"error":"not_allowed"}`}, "client"},
		{"code=1", habits{method: "basic", tokenStatus: 400, tokenBody: `{"error":"invalid_scope"}`}, "client"},
		{"code=1", habits{tokenStatus: 429, tokenBody: `{"error":"invalid_grant"}`}, "outage"},
		{"code=1", habits{method: "basic", tokenStatus: 502, tokenBody: "quoted"}, "outage"},
		{"code=1", habits{tokenStatus: 403, tokenBody: "quoted by a proxy"}, "returns status 403"},
		{"code=1", habits{method: "basic", tokenStatus: 307}, "returns status 307"},
		{"code=1", habits{noIDToken: true}, "has no ID token"},
		{"code=1", habits{token: object{"nonce": "other"}}, "nonce of another sign-in"},
		{"code=1", habits{token: object{"azp": "other"}}, "for another client"},
		{"code=1", habits{token: object{"iss": "https://other.example.com"}}, "another issuer"},
		{"code=1", habits{userinfo: object{"sub": "8"}}, "userinfo of a different user"},
		{"code=1", habits{userinfo: object{"groups": strings.Repeat("a", maxUserinfo)}}, "more than"},
		{"code=1", habits{userinfoStatus: 503}, "outage"},
		{"code=1", habits{userinfoStatus: 302}, "has status 302"},
	} {
		p := newPartner(t, c.habits)
		who, err := p.exchange(c.answer)
		if who != nil || !strings.Contains(kindOf(err), c.want) || strings.Contains(fmt.Sprint(err), "quoted") {
			t.Errorf("%.200v: %v", c, err)
		}
		if n := p.change(habits{}); n > 1 {
			t.Errorf("%.200v: the code was sent %d times", c, n)
		}
	}
}

func TestRefresh(t *testing.T) {
	for _, c := range []struct {
		habits
		claims, err string
	}{
		{habits{userinfo: object{"groups": "new"}}, "[groups:new iat:1 sub:7]", "<nil>"},
		{habits{userinfo: object{"groups": "new"}, noIDToken: true}, "[groups:new iat:1 name:Ada sub:7]", "<nil>"},
		{habits{noIDToken: true}, "[iat:1 name:Ada sub:7]", "<nil>"}, // she has left her last group
		{habits{userinfoStatus: 503}, "[groups:old iat:1 name:Ada sub:7]", "outage"},
		{habits{token: object{"sub": "8"}, userinfo: object{"sub": "8"}}, "[groups:old iat:1 name:Ada sub:7]", "for a different user"},
	} {
		p := newPartner(t, habits{token: object{"name": "Ada", "groups": "old"}, userinfo: object{"groups": "old"}})
		old := p.signIn()
		p.change(c.habits)
		who, err := p.Refresh(t.Context(), p.client, old)
		if who == nil {
			t.Fatalf("%v: the next refresh token is lost: %v", c, err)
		}
		if got := personal(who); got != c.claims || !strings.Contains(kindOf(err), c.err) || !who.RefreshToken.Equal(secret.FromString("refresh2")) {
			t.Errorf("%v: %s, %v", c, got, err)
		}
	}
}

func TestGroupsAtARenewal(t *testing.T) {
	nested := func(member, value string) object { return object{"realm": object{member: value}} }
	ada := object{"realm": object{"login": "ada", "roles": "old"}}
	for _, c := range []struct {
		claim                string
		token, before, after object // the ID token never changes, but the userinfo does
		want                 string
	}{
		{"groups", object{"groups": "old", "name": "a"}, nil, object{"groups": "new", "name": "b"}, "[groups:new iat:1 name:a sub:7]"},
		{"groups", object{"groups": "old"}, object{"groups": "old"}, nil, "[iat:1 sub:7]"},
		{"groups", object{"groups": "old"}, nil, nil, "[groups:old iat:1 sub:7]"},
		{"realm.roles", nested("roles", "old"), nil, nested("roles", "new"), "[iat:1 realm:map[] realm.roles:new sub:7]"},
		{"realm.roles", nested("roles", "old"), nested("roles", "old"), nil, "[iat:1 realm:map[] sub:7]"},
		{"realm.roles", ada, nil, object{"realm": object{"login": "eve", "roles": "new"}}, "[iat:1 realm:map[login:ada] realm.roles:new sub:7]"},
		{"realm.roles", ada, nested("roles", "old"), nil, "[iat:1 realm:map[login:ada] sub:7]"},
		{"realm.roles", ada, nil, object{"realm": object{"roles": nil}}, "[iat:1 realm:map[login:ada roles:old] sub:7]"},
		{"groups", object{"groups": "old"}, object{"groups": nil}, object{"groups": nil}, "[groups:old iat:1 sub:7]"},
		{"realm.roles", nested("roles", "old"), nested("name", "a"), nested("name", "a"), "[iat:1 realm:map[roles:old] sub:7]"},
		{"a.example/roles", object{"a.example/roles": "old"}, nil, object{"a.example/roles": "new"}, "[a.example/roles:new iat:1 sub:7]"},
		{"email", object{"email": "a", "email_verified": true}, nil, object{"email": "b"}, "[email:b iat:1 sub:7]"},
		{"email", object{"email": "a", "email_verified": true}, nil, object{"email": "a"}, "[email:a email_verified:true iat:1 sub:7]"},
		{"sub", nil, nil, nil, "[iat:1 sub:7]"},
	} {
		p := newPartner(t, habits{token: c.token, userinfo: c.before})
		p.client.GroupsClaim = c.claim
		who := p.signIn()
		p.change(habits{token: c.token, userinfo: c.after})
		for renewal := range 2 {
			var err error
			if who, err = p.Refresh(t.Context(), p.client, who); err != nil || personal(who) != c.want {
				t.Fatalf("%v, renewal %d: %s, %v", c, renewal, personal(who), err)
			}
		}
	}
}

func TestRefusedUserinfo(t *testing.T) {
	p := newPartner(t, habits{token: object{"groups": "a"}, userinfoStatus: http.StatusUnauthorized})
	if who, err := p.exchange("code=1"); who != nil || !strings.Contains(fmt.Sprint(err), "--no-userinfo") {
		t.Errorf("the sign-in returns %v, %v", who, err)
	}
	p.client.SkipUserinfo = true
	if who, err := p.Refresh(t.Context(), p.client, p.signIn()); err != nil || personal(who) != "[groups:a iat:2 sub:7]" {
		t.Errorf("without the userinfo: %v", err)
	}
}

func TestRequestForARefreshToken(t *testing.T) {
	const entra = "https://login.microsoftonline.com/tenant/v2.0"
	for _, c := range []struct {
		issuer, scope string
		login         bool
		want          string
	}{
		{"https://login.example.com", "email", false, ""},
		{"https://login.example.com", OfflineAccess, false, "prompt=consent"},
		{"https://login.example.com", OfflineAccess, true, "prompt=login+consent"},
		{entra, OfflineAccess, false, ""},
		{Google, "email", false, "access_type=offline&prompt=consent"},
		{Google, "email", true, "access_type=offline&prompt=select_account+consent"},
	} {
		if got := promptOf(Client{Issuer: c.issuer, Scopes: []string{c.scope}}, c.login).Encode(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// FuzzUserinfo checks that no userinfo changes the claims with which a token is checked.
func FuzzUserinfo(f *testing.F) {
	f.Add(`{"sub":"7","Aud":"other","ſub":"8","email":"b","email_verified":true}`)
	f.Fuzz(func(t *testing.T, text string) {
		const token = `{"iss":"i","sub":"7","aud":"keyward","iat":1,"email":"a"}`
		all, _ := claimsIn([]byte(token))
		userinfo, err := claimsIn([]byte(text))
		if err != nil {
			t.Skip()
		}
		all.merge(userinfo, "groups", nil)
		merged, err := json.Marshal(all)
		var before, after Claims
		if err := errors.Join(err, json.Unmarshal([]byte(token), &before), json.Unmarshal(merged, &after)); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(before, after) || all.text("email") != "a" || all["email_verified"] != nil && userinfo.text("email") != "a" {
			t.Errorf("the claims are %s", merged)
		}
	})
}
