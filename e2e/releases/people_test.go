//go:build long

package releases

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/services/identity/oauth/oauthtest"
)

// An archive stores these names, so they have no ports. Nothing resolves them.
const (
	providerHost     = "people.test"
	installationHost = "kms.test"
	clientSecret     = "the-secret-of-the-client"
)

// provider is an identity provider with a private CA and a client secret. An installation reaches it through a proxy.
type provider struct {
	*oauthtest.Provider
	plain *url.URL // the address without TLS
	env   string   // the variable that names the proxy
}

// startProvider starts a provider, which gets its certificate from the saved files when a client connects.
func startProvider(t *testing.T, saved *results) *provider {
	t.Helper()
	p := &provider{Provider: oauthtest.NewProvider(t, time.Now)}
	p.plain = &url.URL{Scheme: "http", Host: strings.TrimPrefix(p.Issuer, "http://")}
	p.Issuer = "https://" + providerHost
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); r.URL.Path == "/token" && secret != clientSecret {
			http.Error(w, "invalid_client", http.StatusUnauthorized)
			return
		}
		httputil.NewSingleHostReverseProxy(p.plain).ServeHTTP(w, r)
	}))
	front.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := tls.X509KeyPair([]byte(saved.Files["people.crt"]), []byte(saved.Files["people.key"]))
		return &pair, err
	}}
	front.StartTLS()
	t.Cleanup(front.Close)
	proxy := httptest.NewServer(tunnel(front.Listener.Addr().String()))
	t.Cleanup(proxy.Close)
	p.env = "HTTPS_PROXY=" + proxy.URL
	return p
}

// tunnel is a proxy that connects all its clients to one address.
type tunnel string

func (address tunnel) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	server, err := net.Dial("tcp", string(address))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer func() { _ = server.Close() }()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer func() { _ = client.Close() }()
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n") // the client reports failures
	go func() { _, _ = io.Copy(server, client) }()
	_, _ = io.Copy(client, server)
}

// hosts sends the requests for each host to a server without TLS.
type hosts map[string]string

func (h hosts) RoundTrip(r *http.Request) (*http.Response, error) {
	sent := r.Clone(r.Context())
	sent.URL.Scheme, sent.URL.Host = "http", h[r.URL.Host]
	response, err := http.DefaultTransport.RoundTrip(sent)
	if err == nil {
		response.Request = r
	}
	return response, err
}

// check signs in as a member of a group, and is refused as a person who was revoked.
func (p *provider) check(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	laptop := oauthtest.NewLaptop(t, "https://"+installationHost, time.Now)
	laptop.Browser.Transport = hosts{providerHost: p.plain.Host, installationHost: strings.TrimPrefix(i.Endpoint, "http://")}
	laptop.SignIn()
	p.Change(func(s *oauthtest.State) { s.Claims["sub"], s.Claims["email"] = "8", "leaver@example.com" })
	if page := laptop.Begin(); page.Status != http.StatusForbidden || !strings.Contains(page.Text, "revoked") {
		t.Errorf("a revoked person signs in: %d\n%s", page.Status, page.Text)
	}
}

// people registers the provider, and revokes a person and the sessions of a role.
func (f *filler) people() {
	f.t.Helper()
	p := f.saved.provider
	f.shell(newCertificate + "-subj /CN=people -addext subjectAltName=DNS:" + providerHost + " -keyout people.key -out people.crt")
	f.shell("umask 077; echo " + clientSecret + " >client-secret\n" +
		p.env + " keyward admin sign-in add --issuer " + p.Issuer + " --url https://" + installationHost + " --client-id " + oauthtest.ClientID +
		` --client-secret-file client-secret --ca-file people.crt --group ops=Ops --group auditors=Auditor
keyward admin sign-in revoke --person leaver@example.com
keyward admin sign-in revoke --role Auditor`)
	f.script("keyward admin sign-in list", "leaver@example.com")
	f.saved.SignsIn = true
}

func (f *filler) enclaveRoot() {
	f.t.Helper()
	said := f.shell(newCertificate + `-subj /CN=enclaves -addext keyUsage=keyCertSign -keyout enclaves.key -out enclaves.crt
keyward admin enclave-roots --file enclaves.crt`)
	f.script("keyward admin enclave-roots", f.find(`(?i)[0-9a-f:]{64,}`, said))
}

// replaceSecrets rotates the root key, and replaces the installation's other secrets. Afterwards the trail has digests of two keys.
func (f *filler) replaceSecrets() {
	f.t.Helper()
	const replace = "keyward admin rotate-root-key; keyward admin replace-secrets"
	if *kind == "serve" { // which delivers no trail
		f.shell(replace)
	} else {
		earlier := f.find(`\b[0-9a-f]{32}\b`, f.shell("keyward admin trail deliver >&2; keyward admin trail keys"))
		f.shell(replace)
		f.script("keyward admin trail keys", earlier)
	}
	f.createUsed("after the replacement of secrets", nil)
}

// find returns the first match of a pattern, which must exist.
func (f *filler) find(pattern, text string) string {
	f.t.Helper()
	found := regexp.MustCompile(pattern).FindString(text)
	if found == "" {
		f.t.Fatalf("%s is not in:\n%s", pattern, text)
	}
	return found
}
