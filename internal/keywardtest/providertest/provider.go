// Package providertest runs a company's OpenID Connect provider for tests, and plays the browser of a person who signs in there. The provider
// is npm's oidc-provider, as e2e/console/provider.js configures it.
package providertest

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
)

// The provider's clients accept keyward's redirect URIs on any port of this machine. The public one always gets refresh tokens, the others only
// for the scope offline_access.
const (
	ClientID      = "keyward"       // public
	BasicClientID = "keyward-basic" // registered for client_secret_basic
	PostClientID  = "keyward-post"  // registered for client_secret_post
	ClientSecret  = "a+b/c=d~e %41:&"
)

// Provider is a running identity provider. Its ID tokens have the claims email and groups if the scopes of these names were requested.
type Provider struct {
	Issuer string

	t       testing.TB
	mu      sync.Mutex
	calls   *json.Encoder
	answers *bufio.Scanner
}

// Start runs a provider without people until the test ends. It skips the test if the provider is not installed.
func Start(t testing.TB) *Provider {
	t.Helper()
	dir := filepath.Join(keywardtest.ModuleRoot(t), "e2e", "console")
	if _, err := os.Stat(filepath.Join(dir, "node_modules", "oidc-provider")); err != nil {
		t.Skip("the identity provider is not installed: npm ci --prefix e2e/console --ignore-scripts")
	}
	node := exec.Command("node", "provider.js")
	node.Dir, node.Stderr = dir, logs.Capture(t, "the identity provider")
	stdin, inErr := node.StdinPipe()
	stdout, outErr := node.StdoutPipe()
	must.Do(t, inErr, outErr, node.Start())
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), node.Wait()); err != nil {
			t.Errorf("the identity provider: %v", err)
		}
	})
	p := &Provider{t: t, calls: json.NewEncoder(stdin), answers: bufio.NewScanner(stdout)}
	if !p.answers.Scan() {
		t.Fatal("the identity provider did not start")
	}
	p.Issuer = p.answers.Text()
	return p
}

// SetPerson adds the person name@example.com, or replaces their groups.
func (p *Provider) SetPerson(name string, groups ...string) {
	p.call("setPerson", name, map[string]any{"groups": append([]string{}, groups...)})
}

// SetClaims adds a person, or replaces their claims. The provider knows email, email_verified, name, groups and realm_access.
func (p *Provider) SetClaims(name string, claims map[string]any) { p.call("setPerson", name, claims) }

// UseThinTokens leaves a person's claims out of ID tokens, so that only the userinfo has them.
func (p *Provider) UseThinTokens() { p.call("useThinTokens") }

// OverrideClaims replaces claims, such as aud or exp, in all ID tokens until it is called with nil. Their signatures are valid.
func (p *Provider) OverrideClaims(claims map[string]any) {
	if claims == nil {
		claims = map[string]any{}
	}
	p.call("overrideClaims", claims)
}

// Stop closes the provider's port.
func (p *Provider) Stop() { p.call("stop") }

// Resume opens the port again. Keys and sessions are the same as before Stop.
func (p *Provider) Resume() { p.call("resume") }

// call calls a method of the script's provider, and waits until it has returned.
func (p *Provider) call(methodAndArgs ...any) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.calls.Encode(methodAndArgs); err != nil || !p.answers.Scan() {
		p.t.Fatalf("the identity provider did not perform %v: %v", methodAndArgs, err)
	}
}
