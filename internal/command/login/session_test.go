package login

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
)

// Up to 0.11.0, a sign-in with a provider without a URL stored the provider's own refresh token.
func TestProvidersTokenIsNeverSent(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the server received a request for %s", r.URL)
	}))
	defer server.Close()

	const stored = `{
		"Installation": {"Endpoint": %[1]q, "Region": "us-east-1"},
		"Provider": {"Name": "Example", "Issuer": %[1]q, "ClientID": "keyward", "Scopes": ["openid"]},
		"SignedIn": "2026-01-01T00:00:00Z", "RefreshToken": "secret",
		"Credentials": {"AccessKeyId": "ASIAEXAMPLE", "Expiration": %[2]q}
	}`
	cache := Cache(t.TempDir())
	current := func(validity time.Duration) (*Session, error) {
		text := fmt.Appendf(nil, stored, server.URL, time.Now().Add(validity).Format(time.RFC3339))
		must.Do(t, os.WriteFile(cache.path("work"), text, 0o600))
		return cache.Current(t.Context(), "work", server.URL)
	}

	s, err := current(time.Hour)
	if err != nil || s.Credentials.AccessKeyID != "ASIAEXAMPLE" {
		t.Fatalf("before the expiration: got %v, %v", s, err)
	}
	if _, err := current(-time.Hour); !errors.Is(err, ErrEnded) {
		t.Errorf("after the expiration: got %v, want %v", err, ErrEnded)
	}
	if err := s.Revoke(t.Context()); !errors.Is(err, ErrEnded) {
		t.Errorf("revoking: got %v, want %v", err, ErrEnded)
	}
}

func TestRefusalsHaveOneLine(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"__type":"AccessDenied","message":"no\nkeyward: type this"}`, http.StatusBadRequest)
	}))
	defer server.Close()
	_, _, err := Installation{Endpoint: server.URL, Region: "eu-west-1"}.Providers(t.Context())
	if !strings.HasSuffix(fmt.Sprint(err), `no\nkeyward: type this`) {
		t.Errorf("the refusal: %q", err)
	}
}

func TestSameAddress(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"https://KMS.example.com:443": true,
		"https://kms.example.com:80":  false,
		"http://kms.example.com":      false,
		"https://kms.example.com.a":   false,
		"":                            false,
	} {
		if SameAddress(address, "https://kms.example.com") != want {
			t.Errorf("%q: want %v", address, want)
		}
	}
}
