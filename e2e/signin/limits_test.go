//go:build long

package signin

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"keyward/internal/services/identity/oauth/oauthtest"
)

// forwardedFor is a transport that reports an address as a proxy does.
type forwardedFor struct {
	address string
	next    http.RoundTripper
}

func (f forwardedFor) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Forwarded-For", f.address)
	return f.next.RoundTrip(r)
}

// TestLimitOfCodesBehindProxy sends made-up codes from many addresses of one IPv6 network.
func TestLimitOfCodesBehindProxy(t *testing.T) {
	t.Parallel()
	c := newCompany(t, "--trusted-proxies", "127.0.0.1", "--proxy-headers", "x-forwarded-for")
	c.change("add", "--url", c.Endpoint, "--client-id", "keyward", "--group", "key-users=KeyUser")

	sendCode := func(address string) string {
		l := oauthtest.NewLaptop(t, c.Endpoint, time.Now)
		l.Browser.Transport = forwardedFor{address, l.Browser.Transport}

		asked := l.BeginUntil(c.provider.Issuer + "/").Query()
		answer := url.Values{"state": {asked.Get("state")}, "iss": {c.provider.Issuer}, "code": {"made-up"}}
		return l.Open(asked.Get("redirect_uri") + "?" + answer.Encode()).Text
	}

	const providersError = "invalid_grant"
	for n, began := 0, time.Now(); ; n++ {
		page := sendCode(fmt.Sprintf("2001:db8:0:1::%x", n))
		if !strings.Contains(page, providersError) {
			contains(t, page, "too many sign-ins")
			break
		}
		if took := time.Since(began); n > 30+int(took.Seconds()) {
			t.Fatalf("%d codes of one network have reached the provider in %v", n+1, took)
		}
	}

	contains(t, sendCode("2001:db8:0:2::1"), providersError)
}
