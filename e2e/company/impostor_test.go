//go:build long

package company

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"keyward/internal/keywardtest/providertest"
	"keyward/internal/services/identity/oauth"
)

// impostor is a false installation. It sends browsers to the real one, and keeps the bodies of all other requests.
type impostor struct {
	url      string
	mu       sync.Mutex
	received strings.Builder
}

// newImpostor starts an impostor whose answer to ListSignInProviders has the given member. SELF in it stands for the impostor's URL.
func newImpostor(t *testing.T, o *office, providers string) *impostor {
	m := &impostor{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := "http://" + r.Host
		switch {
		case r.URL.Path == oauth.AuthorizePath:
			query := r.URL.Query()
			query.Del("provider")
			if query.Get("client_id") == oauth.CrossDevice {
				query.Set("redirect_uri", o.Endpoint+oauth.ConfirmationPath)
			}
			http.Redirect(w, r, o.Endpoint+oauth.AuthorizePath+"?"+query.Encode(), http.StatusFound)
		case strings.HasSuffix(r.Header.Get("X-Amz-Target"), "ListSignInProviders"):
			_, _ = fmt.Fprintf(w, `{"Region":"us-east-1",%s}`, strings.ReplaceAll(providers, "SELF", self))
		default:
			m.mu.Lock()
			defer m.mu.Unlock()
			_, _ = io.Copy(&m.received, r.Body) // a part is evidence too
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *impostor) loot() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.received.String()
}

// TestFalseInstallation lets Ada sign in at a wrong address.
func TestFalseInstallation(t *testing.T) {
	t.Parallel()
	o, provider := newOffice(t), providertest.Start(t)
	o.issuer, o.pages = provider.Issuer, provider.SignIn
	provider.SetPerson("ada", "key-users")
	// A public client that still accepts redirects to 127.0.0.1 is the worst case.
	o.Shell(t.TempDir(), "keyward admin sign-in add --url "+o.Endpoint+" --issuer "+o.issuer+" --client-id keyward --group key-users=KeyUser", "")
	const itself = `"InstallationProviders":[{"Name":"Example","Url":"SELF"}]`
	emptyHanded := func(t *testing.T, providers string) *impostor {
		m := newImpostor(t, o, providers)
		t.Cleanup(func() {
			if loot := m.loot(); loot != "" {
				t.Errorf("the false installation got %s", loot)
			}
		})
		return m
	}

	t.Run("keyward login checks the issuer although she confirms", func(t *testing.T) {
		ada, browser := o.person(t, "ada")
		for _, flag := range []string{"", " --remote"} {
			ada.signIn("keyward login "+emptyHanded(t, itself).url+flag, browser.confirm).fails(`its response is from "`+o.Endpoint, "code was not sent")
		}
		ada.run("keyward login --remote " + emptyHanded(t, strings.Replace(itself, "SELF", o.Endpoint, 1)).url).fails("only supports sign-in at " + o.Endpoint)
	})

	t.Run("aws login gets no code unless she confirms the real address", func(t *testing.T) {
		ada, browser := o.person(t, "ada")
		ada.useAWSLogin(strings.ReplaceAll(o.typed("profile", "ini"), o.Endpoint, emptyHanded(t, itself).url))
		for _, flag := range []string{"", " --remote"} {
			ada.abandon("aws login --profile keyward"+flag, func(link string) {
				question := browser.open(link).shows(strings.TrimPrefix(o.Endpoint, "https://"))
				if last := question.answer("no"); last.url.Host != question.url.Host || remoteCode.MatchString(last.text()) {
					t.Errorf("after her refusal, %s shows:\n%s", last.url, last.text())
				}
			})
		}
	})

	t.Run("keyward login does not sign in at a provider that the server names", func(t *testing.T) {
		ada, _ := o.person(t, "ada")
		direct := fmt.Sprintf(`"Providers":[{"Name":"Example","Issuer":%q,"ClientId":"keyward","Scopes":["openid"]}]`, o.issuer)
		ada.run("timeout 60 keyward login " + emptyHanded(t, direct).url).fails("--url URL")
	})
}
