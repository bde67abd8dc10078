//go:build long

package hostile

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/services/identity/oauth"
	"keyward/internal/services/identity/signin"
)

// floodSignIn adds a provider that never answers a code, and checks how many requests of strangers reach it.
func floodSignIn(t *testing.T, v *victim, users *users) {
	var hangs atomic.Bool
	var fetches, codes atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && !hangs.Load() { // the command tries the client
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"error":"invalid_grant"}`)
			return
		}
		if r.Method == http.MethodPost {
			codes.Add(1)
			_, _ = io.Copy(io.Discard, r.Body) // afterwards the context ends with the connection
			<-r.Context().Done()
			return
		}
		fetches.Add(1)
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"keys":[]}`, "http://"+r.Host)
	}))
	defer provider.Close()
	v.Issuer = provider.URL
	v.Shell(t.TempDir(), "keyward admin sign-in add --client-id keyward --group ops=Ops --issuer "+provider.URL+" --url "+v.Endpoint, "")
	hangs.Store(true)
	fetches.Store(0)
	began := time.Now()
	withstand(t, v, users, browserAttack)
	seconds := time.Since(began).Seconds()
	if n := codes.Load(); n == 0 || float64(n) > 60+10*seconds || float64(fetches.Load()) > 2*(1+seconds/10) {
		t.Errorf("in %.1f seconds, the provider got %d codes and %d requests for its documents", seconds, n, fetches.Load())
	}
}

var browserAttack = attack{"sign-ins in browsers", api, "the identity provider, the database and the disk", browsers}

// browsers begins sign-ins through the installation, and calls each later step with made-up secrets.
func browsers(a *assault) {
	provider := strings.TrimPrefix(a.target.Issuer, "http://")
	name := signin.CallbackName(provider)
	query := url.Values{
		"response_type": {"code"}, "client_id": {oauth.SameDevice}, "redirect_uri": {"http://127.0.0.1:1/"}, "state": {strings.Repeat("s", 256)},
		"code_challenge_method": {"S256"}, "code_challenge": {strings.Repeat("c", 43)},
	}.Encode()
	secret := strings.Repeat("A", 26) + "." + strings.Repeat("A", 16000)
	request := func(line, body string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nHost: kms.example\r\nCookie: keyward-sign-in=%.26s\r\nContent-Length: %d\r\n\r\n%s", line, secret, len(body), body)
	}
	call := func(operation, body string) string {
		request := head(fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body))
		return strings.Replace(request, "TrentService.Encrypt", "Keyward."+operation, 1)
	}
	begin := request("GET "+oauth.AuthorizePath+"/"+name+"?"+query, "")
	requests := []string{
		request("GET "+signin.CallbackPath+name+"?code=c&state="+stateFor(a, begin), ""),
		begin,
		request("GET "+oauth.AuthorizePath+"?"+query, ""),
		request("POST "+oauth.ConfirmationPath, "answer=yes&ticket="+secret),
		request("POST "+oauth.TokenPath, `{"grantType":"refresh_token","clientId":"\n`+forged+`","refreshToken":"`+secret+`"}`),
		request("POST "+oauth.RevokePath, `{"refreshToken":"`+secret+`"}`),
		call("ListSignInProviders", "{}"),
		call("BeginSignIn", fmt.Sprintf(`{"ProviderId":%q}`, provider)),
	}
	var connections atomic.Int64
	a.connect(300, func(c net.Conn) {
		go hold(c)
		for k := int(connections.Add(1) - 1); a.Err() == nil; k++ {
			if _, err := io.WriteString(c, requests[k%len(requests)]); err != nil {
				return
			}
			a.rest(200 * time.Millisecond)
		}
	})
}

// stateFor sends the request that begins a sign-in, and returns its state, or "" after a failure.
func stateFor(a *assault, request string) string {
	c, err := new(net.Dialer).DialContext(a, "tcp", a.target.address(a.ports[0], 0))
	if err != nil {
		return ""
	}
	defer func() { _ = c.Close() }()
	_, _ = io.WriteString(c, request) // the answer is missing if this fails
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return ""
	}
	to, err := answer.Location()
	if err != nil {
		return ""
	}
	return to.Query().Get("state")
}
