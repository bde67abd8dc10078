package oauth_test

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	awssts "github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oauth"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/identity/signin"
)

func TestSignIn(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	question := l.Begin()
	w.has(question.Text, w.address, "ada@example.com", "12 hours")
	w.has(question.Header, "no-store", "frame-ancestors 'none'")
	back, again := l.Submit(question, "yes", ""), l.Submit(question, "yes", "") // a double click
	answer := back.Answer()
	if answer.Get("state") != l.Request.Get("state") || answer.Get("iss") != w.address || again.Answer().Get("code") != answer.Get("code") {
		t.Errorf("the program got %v, and then %v", answer, again.Answer())
	}
	tokens := l.Redeem(answer.Get("code"))
	w.has(tokens, succeeded, "TokenType:aws_sigv4")
	claims, _ := base64.RawURLEncoding.DecodeString(strings.Split(tokens.IDToken+"..", ".")[1])
	w.has(string(claims), `"sub":"arn:aws:sts::111122223333:assumed-role/`+strings.TrimPrefix(w.address, "http://")+`/ops/ada@example.com"`)
	if w.WhoAmI(tokens.Credentials()) != ada || tokens.ExpiresIn < 899 || tokens.ExpiresIn > 900 {
		t.Errorf("the session of %s lasts %d seconds", w.WhoAmI(tokens.Credentials()), tokens.ExpiresIn)
	}
	w.has(l.Redeem(answer.Get("code")), codeExpired)
	w.fails(l.Submit(question, "yes", ""), http.StatusBadRequest, "is complete")

	for _, name := range []string{"UserAuthentication", "AuthorizeOAuth2Access", "CreateOAuth2Token"} {
		w.has(w.LastEvent(name), "signin.amazonaws.com", `"person":"ada@example.com"`, `"client_id":"`+oauth.SameDevice, w.stored()[0].ID)
	}
	w.has(w.LastEvent("CreateOAuth2Token"), tokens.AccessToken.AccessKeyID)
	events := strings.Join(w.Events(), "")
	for _, secret := range append(w.provider.State().Issued, question.Ticket(), answer.Get("code"), tokens.RefreshToken, tokens.AccessToken.SecretAccessKey) {
		if strings.Contains(events, secret) {
			t.Errorf("an event has the secret %s", secret)
		}
	}
}

func TestRemote(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	l.Request.Set("client_id", oauth.CrossDevice)
	l.Request.Set("redirect_uri", w.address+oauth.ConfirmationPath)
	text, err := base64.StdEncoding.DecodeString(regexp.MustCompile(`[\w+/=]{150,}`).FindString(l.Submit(l.Begin(), "yes", "").Text))
	w.Must(err)
	answer, err := url.ParseQuery(string(text))
	w.Must(err)
	w.has(answer, l.Request.Get("state"), w.address)
	w.has(l.Redeem(answer.Get("code")), succeeded)
}

func TestConsole(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	l.Request.Set("client_id", oauth.Console)
	l.Request.Set("redirect_uri", w.address+oauth.ConsolePath)
	redemption := l.Redemption(l.Begin().Answer().Get("code"))
	author := w.laptop() // of a link with this request, who knows the verifier and was shown the code
	w.has(author.Post(oauth.TokenPath, redemption), codeExpired)
	author.BeginUntil("?code=") // now it has a cookie of its own
	w.has(author.Post(oauth.TokenPath, redemption), codeExpired)
	tokens := l.Post(oauth.TokenPath, redemption)
	if w.WhoAmI(tokens.Credentials()) != ada || tokens.ExpiresIn < 3599 || tokens.RefreshToken != "" || len(w.stored()) != 0 {
		t.Errorf("%+v, and %d sign-ins remain", tokens, len(w.stored()))
	}
	w.has(l.Post(oauth.TokenPath, redemption), codeExpired)
}

func TestChoiceOfRole(t *testing.T) {
	w := newWorld(t)
	second, others := w.role("second", "ops"), w.role("others", "others")
	l := w.laptop()
	question := l.Begin()
	w.fails(l.Submit(question, "yes", ""), http.StatusBadRequest, "choose a role")
	w.fails(l.Submit(question, "yes", others), http.StatusForbidden, "only ops, second")
	w.has(w.WhoAmI(l.Redeem(l.Submit(question, "yes", second).Answer().Get("code")).Credentials()), "/second/")
	l.Request.Set("role", "second")
	w.has(w.WhoAmI(l.SignIn().Credentials()), "/second/")
	l.Request.Set("role", "others")
	w.fails(l.Begin(), http.StatusForbidden, "only ops, second")
}

func TestInvalidRequests(t *testing.T) {
	w := newWorld(t)
	for _, c := range [][2]string{
		{"client_id", "other"}, {"client_id", oauth.CrossDevice}, {"client_id", oauth.Console}, {"response_type", "token"}, {"state", ""},
		{"state", strings.Repeat("s", 257)}, {"state", "\n"}, {"code_challenge", ""}, {"code_challenge_method", "plain"}, {"provider", "other"},
		{"redirect_uri", ""}, {"redirect_uri", "https://example.com/"}, {"redirect_uri", "http://127.0.0.1.example.com:80/"},
		{"redirect_uri", "http://127.0.0.1:80@example.com/"}, {"redirect_uri", `http://127.0.0.1:80\@example.com/`}, {"redirect_uri", "http://127.0.0.1:80/#"},
	} {
		l := w.laptop()
		l.Browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		l.Request.Set(c[0], c[1])
		w.fails(l.Begin(), http.StatusBadRequest, "")
		if c[0] != "provider" { // the second step can be opened directly
			name := signin.CallbackName(identity.WithoutScheme(w.provider.Issuer))
			w.fails(l.Open(w.address+oauth.AuthorizePath+"/"+name+"?"+l.Request.Encode()), http.StatusBadRequest, "")
		}
	}
}

func TestStrangersStoreNothing(t *testing.T) {
	w := newWorld(t)
	events, l := len(w.Events()), w.laptop()
	callback := l.BeginUntil(signin.CallbackPath + signin.CallbackName(identity.WithoutScheme(w.provider.Issuer)) + "?code")
	query := callback.Query()
	query.Set("code", "made up")
	callback.RawQuery = query.Encode()
	for tries := 0; l.Open(callback.String()).Status != http.StatusTooManyRequests; tries++ {
		if tries == 5000 {
			t.Fatal("made-up codes reach the provider without a limit")
		}
	}
	w.has(l.Redeem(strings.Repeat("A", 26)+".A"), codeExpired)
	w.has(l.Redeem("\x00"), codeExpired)
	if len(w.stored()) != 0 || len(w.Events()) != events {
		t.Errorf("%d sign-ins and %d events", len(w.stored()), len(w.Events())-events)
	}
}

func TestPeopleStoreLittle(t *testing.T) {
	w := newWorld(t)
	w.setClaim("groups", []string{"guests"})
	w.fails(w.laptop().Begin(), http.StatusForbidden, "has no role")
	w.has(w.LastEvent("UserAuthentication"), "AccessDenied")
	w.has(len(w.stored()), "0")

	w.setClaim("groups", []string{"ops"})
	l := w.signedIn()
	for range 22 {
		w.has(w.laptop().Begin().Status, "200")
	}
	if n := len(w.stored()); n != 20 {
		t.Errorf("%d sign-ins are stored", n)
	}
	w.has(l.Renew(), succeeded)
	w.wait(11 * time.Minute)
	if w.Must(w.Identity.Purge(t.Context())); len(w.stored()) != 1 {
		t.Errorf("%d sign-ins remain", len(w.stored()))
	}
}

func TestStepsNeedTheirBrowser(t *testing.T) {
	w := newWorld(t)
	l, other := w.laptop(), w.laptop()
	other.Begin() // it has a cookie of its own
	callback := l.BeginUntil("?code=").String()
	w.fails(other.Open(callback), http.StatusBadRequest, "was not started in this browser")
	w.fails(w.laptop().Open(callback), http.StatusBadRequest, "was not started in this browser")
	l.BeginUntil("?code=") // a second sign-in leaves the first one valid
	question := l.Open(callback)
	w.fails(other.Submit(question, "yes", ""), http.StatusBadRequest, "expired")
	w.fails(w.laptop().Submit(question, "no", ""), http.StatusBadRequest, "expired")
	w.has(l.Redeem(question.Ticket()), codeExpired)
	w.has(l.Redeem(l.Submit(question, "yes", "").Answer().Get("code")), succeeded)
}

// TestBehindTLS moves the installation behind a proxy that ends TLS, and says nothing about it.
func TestBehindTLS(t *testing.T) {
	w := newWorld(t)
	earlier := w.signedIn()
	target, err := url.Parse(w.address)
	w.Must(err)
	proxy := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(target))
	defer proxy.Close()
	w.address = proxy.URL
	w.add(w.provider)
	w.has(earlier.Renew(), tokenExpired)

	l := w.laptop()
	l.Browser.Transport = proxy.Client().Transport
	l.SignIn()
	w.has(l.Renew(), succeeded)
	l.Browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	w.has(l.Open(l.Begin().Header.Get("Location")).Header.Get("Set-Cookie"), "__Host-keyward-sign-in=", "; Path=/;", "HttpOnly; Secure; SameSite=Lax")
}

func TestStepsExpire(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	callback, question, code := l.BeginUntil("?code="), l.Begin(), l.Code()
	w.wait(5 * time.Minute)
	w.has(l.Redeem(code), codeExpired)
	w.wait(5 * time.Minute)
	w.fails(l.Submit(question, "yes", ""), http.StatusBadRequest, "expired")
	w.wait(5 * time.Minute)
	w.fails(l.Open(callback.String()), http.StatusBadRequest, "expired")
}

// TestProvidersAreNotMixedUp lets one provider send the browser to another, which sends no iss (RFC 9700, section 4.4).
func TestProvidersAreNotMixedUp(t *testing.T) {
	w := newWorld(t)
	evil, l := oauthtest.NewProvider(t, w.Now), w.laptop()
	w.add(evil)
	w.has(l.Begin().Text, identity.WithoutScheme(evil.Issuer), identity.WithoutScheme(w.provider.Issuer))
	var requests []url.Values
	for _, p := range []*oauthtest.Provider{w.provider, evil} {
		l.Request.Set("provider", identity.WithoutScheme(p.Issuer))
		requests = append(requests, l.BeginUntil(p.Issuer+"/authorize").Query())
	}
	requests[1].Set("redirect_uri", requests[0].Get("redirect_uri")) // the only one that the honest provider knows
	w.fails(l.Open(w.provider.Issuer+"/authorize?"+requests[1].Encode()), http.StatusBadRequest, "with this identity provider")
	if evil.State().Requests+w.provider.State().Requests != 0 {
		t.Error("the code went to a provider")
	}
}

// TestFalseInstallation gives the program the address of a relay, which records what it passes on to the installation.
func TestFalseInstallation(t *testing.T) {
	w := newWorld(t)
	target, err := url.Parse(w.address)
	w.Must(err)
	var seen sync.Map
	proxy := httputil.NewSingleHostReverseProxy(target)
	relay := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		request, _ := httputil.DumpRequest(r, true)
		seen.Store(string(request), true)
		proxy.ServeHTTP(rw, r)
	}))
	defer relay.Close()

	l := oauthtest.NewLaptop(t, relay.URL, w.Now)
	question := l.Begin()
	if w.has(question.Text, w.address); strings.Contains(question.Text, relay.URL) {
		t.Error("the question shows the address of the relay")
	}
	l.Address = w.address // the form's
	w.has(l.Submit(question, "no", "").Status, "200")
	w.has(w.LastEvent("AuthorizeOAuth2Access"), `"errorCode":"AccessDenied"`, "declined")
	w.fails(l.Submit(question, "yes", ""), http.StatusBadRequest, "was revoked")

	code := l.Code() // a person who does not read
	l.Address = relay.URL
	w.has(l.Redeem(code), invalid, "this installation's address is "+w.address)
	for _, token := range w.provider.State().Issued {
		for request := range seen.Range {
			if strings.Contains(request.(string), token) {
				t.Errorf("the relay got a token of the provider:\n%s", request)
			}
		}
	}
	_, err = w.STS(w.Admin).AssumeRoleWithWebIdentity(t.Context(), &awssts.AssumeRoleWithWebIdentityInput{
		RoleArn: new(w.role("second", "ops")), WebIdentityToken: &w.provider.State().Issued[0], RoleSessionName: new("ada@example.com"),
	})
	w.has(err, "no longer accepts the provider's tokens") // another installation with the same client would have one
}

func TestNoAfterYes(t *testing.T) {
	w := newWorld(t)
	l := w.laptop()
	question := l.Begin()
	session := l.Redeem(l.Submit(question, "yes", "").Answer().Get("code")).Credentials()
	w.has(w.WhoAmI(session), ada)
	l.Submit(question, "no", "")
	w.has(l.Renew(), tokenExpired)
	w.has(w.WhoAmI(session), "InvalidClientTokenId")
}

func TestProviderFailsInTheBrowser(t *testing.T) {
	w := newWorld(t)
	w.provider.Change(func(s *oauthtest.State) { s.Down = true })
	l := w.laptop()
	page := l.Begin()
	w.fails(page, http.StatusServiceUnavailable, w.provider.Issuer)
	w.provider.Change(func(s *oauthtest.State) { s.Down = false })
	again := regexp.MustCompile(`href="([^"]*/v1/authorize\?[^"]*)"`).FindStringSubmatch(page.Text)
	w.has(l.Redeem(l.Submit(l.Open(again[1]), "yes", "").Answer().Get("code")), succeeded)
}
