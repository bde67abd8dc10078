package oauth_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/wire"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/identitytest"
	"keyward/internal/services/identity/oauth"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/sts"
)

const ada = "arn:aws:sts::" + identitytest.Account + ":assumed-role/ops/ada@example.com"

// world is an installation with a provider, and the role "ops" for the group "ops". Its two nodes take turns to answer the steps of sign-ins.
type world struct {
	*identitytest.World
	address  string
	people   *sts.SignIn
	provider *oauthtest.Provider
}

func newWorld(t *testing.T) *world {
	w := &world{World: identitytest.New(t)}
	w.Stop()
	var nodes [2]http.Handler
	for n := range nodes {
		w.people = sts.NewSignIn(w.Identity, oidc.NewVerifier(nil, w.Now), identitytest.Account)
		var err error
		nodes[n], err = wire.New(wire.Config{
			Services: []operation.Service{oauth.API(w.Identity, w.people, w.Root)}, Authenticator: w.Identity,
			Recorder: w.DB, Now: w.Now, Log: slog.New(slog.DiscardHandler),
		})
		w.Must(err)
	}
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { nodes[requests.Add(1)%2].ServeHTTP(rw, r) }))
	t.Cleanup(server.Close)
	w.address, w.provider = server.URL, oauthtest.NewProvider(t, w.Now)
	w.add(w.provider)
	w.role("ops", "ops")
	return w
}

func providerARN(p *oauthtest.Provider) string {
	return "arn:aws:iam::" + identitytest.Account + ":oidc-provider/" + identity.WithoutScheme(p.Issuer)
}

// add lets people sign in with a provider.
func (w *world) add(p *oauthtest.Provider) {
	_, err := w.people.Register(w.Context(), nil, sts.Registration{Issuer: p.Issuer, URL: w.address, Client: oauthtest.ClientID})
	w.Must(err)
	p.Change(func(s *oauthtest.State) { s.Requests = 0 })
}

// trust returns the trust policy for a group of the first provider.
func (w *world) trust(group string) string {
	return `{"Statement":{"Effect":"Allow","Principal":{"Federated":"` + providerARN(w.provider) + `"},"Action":"sts:AssumeRoleWithWebIdentity",
		"Condition":{"ForAnyValue:StringEquals":{"keyward:claim/groups":"` + group + `"}}}}`
}

func (w *world) role(name, group string) string {
	return *w.Role(name, w.trust(group), `{"Statement":{"Effect":"Allow","Action":"sts:*","Resource":"*"}}`)
}

func (w *world) laptop() *oauthtest.Laptop { return oauthtest.NewLaptop(w.TB, w.address, w.Now) }

func (w *world) signedIn() *oauthtest.Laptop {
	w.Helper()
	l := w.laptop()
	l.SignIn()
	return l
}

func (w *world) wait(d time.Duration) { w.Ahead.Add(int64(d)) }

func (w *world) setClaim(name string, value any) {
	w.provider.Change(func(s *oauthtest.State) { s.Claims[name] = value })
}

func (w *world) stored() (all []*identity.SignIn) {
	w.Must(w.Identity.ChangeSignIns(w.Context(), nil, func(tx identity.Tx) (err error) {
		all, err = tx.SignIns(nil)
		return err
	}))
	return all
}

func (w *world) revoke(q sts.Selection) error {
	q.Account = identitytest.Account
	_, err := w.people.Revoke(w.Context(), &audit.Event{ID: audit.NewID(w.Now(), "00000000-0000-4000-8000-000000000000"), Time: w.Now()}, q)
	return err
}

// has checks that a value's text has all parts.
func (w *world) has(got any, parts ...string) {
	w.Helper()
	for _, part := range parts {
		if text := fmt.Sprintf("%+v", got); !strings.Contains(text, part) {
			w.Errorf("%q is missing in:\n%s", part, text[max(0, len(text)-2000):])
		}
	}
}

// Expected answers to programs.
const (
	succeeded    = "Status:200"
	codeExpired  = "Status:401 Exception:AccessDeniedException Error:AUTHCODE_EXPIRED"
	tokenExpired = "Status:401 Exception:AccessDeniedException Error:TOKEN_EXPIRED"
	invalid      = "Status:400 Exception:ValidationException Error:INVALID_REQUEST"
	retryable    = "Status:500 Exception:InternalServerException Error:server_error"
)

// fails checks that the browser has stopped at a page about a failure.
func (w *world) fails(p oauthtest.Page, status int, message string) {
	w.Helper()
	if p.Status != status || p.Header.Get("Location") != "" || p.Ticket() != "" {
		w.Errorf("status %d instead of %d, for %q", p.Status, status, message)
	}
	w.has(p.Text, message)
}
