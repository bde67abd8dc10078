package oidc

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Limits of requests to identity providers.
const (
	maxDocument  = 256 << 10 // bytes
	fetchTimeout = 5 * time.Second
	maxRedirects = 3
	// maxKeys is how many RSA keys, and how many EC keys, a provider may have (IAM User Guide, "Create an OpenID Connect
	// (OIDC) identity provider in IAM").
	maxKeys = 100
)

// ErrUnreachable is returned if a provider does not answer. Wrong answers are other errors.
var ErrUnreachable = errors.New("identity provider unreachable")

// WrongIssuerError is returned if the configuration at an issuer's URL names another issuer.
type WrongIssuerError struct{ Expected, Actual string }

func (e *WrongIssuerError) Error() string {
	return fmt.Sprintf("the OpenID configuration of %s specifies a different issuer, %q", e.Expected, e.Actual)
}

// Config configures a Verifier. All fields are optional.
type Config struct {
	Allowed Hosts
	Proxy   func(*http.Request) (*url.URL, error) // the default is http.ProxyFromEnvironment
	Log     *slog.Logger                          // gets a line when fetches from a provider begin or cease to fail
}

// Verifier verifies tokens. It caches the public keys of identity providers, and may be used concurrently.
type Verifier struct {
	config Config
	now    func() time.Time
	cache  *cache
	trust  Trust
	client *http.Client
}

// documents are a provider's configuration and keys. They are never modified.
type documents struct {
	Configuration
	keys  []jose.JSONWebKey
	chain []*x509.Certificate // verified, of the servers of both
}

// Configuration is a provider's metadata (OpenID Connect Discovery 1.0, section 3).
type Configuration struct {
	Issuer        string `json:"issuer"`
	Keys          string `json:"jwks_uri"`
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`

	Userinfo          string `json:"userinfo_endpoint"`                              // may be empty
	AnswersWithIssuer bool   `json:"authorization_response_iss_parameter_supported"` // RFC 9207
	Scopes            any    `json:"scopes_supported"`                               // a list; another type must not make tokens invalid
}

// HasScope reports whether the provider lists a scope.
func (c *Configuration) HasScope(scope string) bool {
	all, _ := c.Scopes.([]any)
	return slices.Contains(all, any(scope))
}

// NewVerifier returns a Verifier that trusts the system's CAs and reaches all addresses. c may be nil.
func NewVerifier(c *Config, now func() time.Time) *Verifier {
	v := Verifier{config: *cmp.Or(c, &Config{}), now: now, cache: &cache{entries: map[Name]*provider{}}}
	v.config.Log = cmp.Or(v.config.Log, slog.New(slog.DiscardHandler))
	if v.config.Proxy == nil {
		v.config.Proxy = http.ProxyFromEnvironment
	}
	return v.For(Trust{})
}

// For returns a Verifier whose requests follow t. It shares v's cache.
func (v *Verifier) For(t Trust) *Verifier {
	client := &http.Client{Transport: transport{t, v.config.Allowed, v.config.Proxy}, Timeout: fetchTimeout, CheckRedirect: checkRedirect}
	return &Verifier{config: v.config, now: v.now, cache: v.cache, trust: t, client: client}
}

func checkRedirect(r *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return errors.New("too many redirects")
	}
	return checkURL(via[0].URL.String(), r.URL.String())
}

// keys returns the issuer's keys with an ID.
func (v *Verifier) keys(ctx context.Context, issuer, id string) ([]jose.JSONWebKey, error) {
	d, err := v.documents(ctx, issuer, func(d *documents) bool { return len(d.matching(id)) > 0 })
	if d == nil {
		return nil, err
	}
	return d.matching(id), nil
}

// matching returns the signature keys with an ID, or all of them if id is empty.
func (d *documents) matching(id string) (keys []jose.JSONWebKey) {
	for _, key := range d.keys {
		if (id == "" || key.KeyID == id) && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys
}

// fetch reads an issuer's configuration, and then its keys.
func (v *Verifier) fetch(ctx context.Context, issuer string) (*documents, error) {
	// Other callers may be waiting for the same keys, so the end of this call does not cancel the fetch.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	address, err := url.JoinPath(issuer, ".well-known", "openid-configuration")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	d := &documents{}
	text, err := v.get(ctx, d, address, "application/json")
	if err != nil {
		return nil, err
	}
	if d.Configuration, err = readConfiguration(text, issuer); err != nil {
		return nil, err
	}
	// The API server of Kubernetes has only the first type (RFC 7517, section 8.5.1), and others only the second.
	if text, err = v.get(ctx, d, d.Keys, "application/jwk-set+json, application/json"); err != nil {
		return nil, err
	}
	d.keys, err = readKeys(text)
	return d, err
}

// get returns the document at address, and adds the server's certificates to d.
func (v *Verifier) get(ctx context.Context, d *documents, address, accept string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	request.Header.Set("Accept", accept)
	response, err := v.client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.TLS != nil {
		if chains, err := v.trust.verify("", response.TLS.PeerCertificates); err == nil { // the transport has checked the name
			d.chain = append(d.chain, chains[0]...)
		}
	}
	switch {
	case isTemporary(response.StatusCode):
		return nil, fmt.Errorf("%w: %s returns status %s", ErrUnreachable, address, response.Status)
	case response.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s returns status %s", address, response.Status)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocument+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: reading %s: %w", ErrUnreachable, address, err)
	case len(text) > maxDocument:
		return nil, fmt.Errorf("%s has more than %d bytes", address, maxDocument)
	default:
		return text, nil
	}
}

// readConfiguration parses and checks the issuer's configuration (OpenID Connect Discovery 1.0, section 4).
func readConfiguration(text []byte, issuer string) (c Configuration, err error) {
	if err := json.Unmarshal(text, &c); err != nil {
		return c, fmt.Errorf("reading the configuration of %s: %w", issuer, err)
	}
	if c.Issuer != issuer {
		return c, &WrongIssuerError{Expected: issuer, Actual: c.Issuer}
	}
	return c, checkURL(issuer, c.Keys)
}

// readKeys returns the RSA and EC keys of a JSON Web Key Set. It ignores other keys (RFC 7517, section 5).
func readKeys(text []byte) (keys []jose.JSONWebKey, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("reading the provider's keys: %w", err)
	}
	var ofRSA, ofEC int
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(text, &key) != nil {
			continue
		}
		switch key.Key.(type) {
		case *rsa.PublicKey:
			ofRSA++
		case *ecdsa.PublicKey:
			ofEC++
		default:
			continue
		}
		if ofRSA > maxKeys || ofEC > maxKeys {
			return nil, fmt.Errorf("the provider has more than %d keys of a kind", maxKeys)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
