package endpointcert

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"golang.org/x/crypto/acme"
)

const (
	// caTimeout limits one request to the CA.
	caTimeout = 20 * time.Second
	// maxRetries limits the repetitions of a request after a stale nonce or an error of the server.
	maxRetries = 5
)

// errAccountRejected marks a failure that only another account can end. The account was deactivated, or step-ca has a new provisioner.
var errAccountRejected = errors.New("the CA rejected the account, so the next attempt registers a new one")

// caClient speaks ACME with the CA. Its errors name the cause and the remedy.
type caClient struct {
	config *ACMEConfig
	acme   *acme.Client
}

// connectCA reads the CA's directory.
func connectCA(ctx context.Context, c *ACMEConfig) (*caClient, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	for _, root := range c.roots {
		roots.AddCert(root)
	}
	client := &acme.Client{DirectoryURL: c.directory, UserAgent: "keyward", RetryBackoff: retryPause, HTTPClient: &http.Client{
		Timeout: caTimeout,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		},
	}}
	_, err = client.Discover(ctx)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	_, invalid := errors.AsType[*tls.CertificateVerificationError](err)
	_, silent := errors.AsType[*url.Error](err)
	switch {
	case untrusted:
		return nil, fmt.Errorf("the CA is not trusted: specify its root certificate with --acme-ca FILE: %w", err)
	case invalid:
		return nil, fmt.Errorf("the CA's own certificate is not valid: check the host name in --acme-directory, "+
			"and this host's clock: %w", err)
	case silent:
		return nil, fmt.Errorf("the CA cannot be reached: check that it is running, the URL in --acme-directory, and firewalls: %w", err)
	case isOutage(err):
		return nil, fmt.Errorf("reading the CA's directory failed: %s: %.300s", outage, err)
	case err != nil: // may contain a whole web page
		return nil, fmt.Errorf("the URL does not return an ACME directory: check --acme-directory, "+
			"which usually ends in /directory: %.300s", err)
	}
	return &caClient{c, client}, nil
}

// outage replaces the remedy of a step if the operator's flags are not the cause.
const outage = "the CA, or a proxy in front of it, is failing or throttling requests"

// isOutage reports whether a request got no answer, or the status of a server's error or a rate limit.
func isOutage(err error) bool {
	if _, silent := errors.AsType[*url.Error](err); silent {
		return true
	}
	refusal, ok := errors.AsType[*acme.Error](err)
	return ok && (refusal.StatusCode >= http.StatusInternalServerError || refusal.StatusCode == http.StatusTooManyRequests)
}

// failed returns the error of a step with its remedy, which applies only if the CA works.
func failed(step, remedy string, err error) error {
	if isOutage(err) {
		remedy = outage
	}
	return fmt.Errorf("%s: %s: %w", step, remedy, err)
}

// retryPause returns the time before a request is repeated, or zero for no repetition. The library's default would wait out rate limits
// while this node has the lease.
func retryPause(n int, _ *http.Request, answer *http.Response) time.Duration {
	if n > maxRetries || answer.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return time.Duration(n) * 200 * time.Millisecond
}

func newPrivateKey() (privateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return privateKey{key}, err
}

// order returns a certificate with a new key. After publish has returned, all nodes must answer the CA's check of that name.
func (c *caClient) order(ctx context.Context, account privateKey, publish func(name string, answer keyPair) error) (keyPair, error) {
	c.acme.Key = account.PrivateKey
	if err := c.register(ctx); err != nil {
		return keyPair{}, failed("registering the ACME account failed", "check --acme-email, and whether the CA needs --acme-eab-id and --acme-eab-key-file", err)
	}
	order, err := c.acme.AuthorizeOrder(ctx, acme.DomainIDs(c.config.names...))
	if err != nil {
		return keyPair{}, failed("the CA did not accept the order", "check that its policy allows each --acme-name", markRejection(err))
	}
	for _, authorization := range order.AuthzURLs {
		if err := c.prove(ctx, authorization, publish); err != nil {
			return keyPair{}, err
		}
	}
	pair, err := c.finalize(ctx, order)
	if err != nil {
		return keyPair{}, failed("the CA accepted all names, but issued no usable certificate", "see the CA's log", err)
	}
	if !time.Now().Before(pair.Leaf.NotAfter) {
		return keyPair{}, fmt.Errorf("the new certificate expired at %v: check the clocks on this host and the CA", pair.Leaf.NotAfter)
	}
	for _, name := range c.config.names {
		if err := pair.Leaf.VerifyHostname(name); err != nil {
			return keyPair{}, fmt.Errorf("the new certificate is missing a host name: check the CA's certificate template: %w", err)
		}
	}
	return pair, nil
}

// markRejection adds errAccountRejected to the error of a request that any valid account may make.
func markRejection(err error) error {
	if refusal, ok := errors.AsType[*acme.Error](err); ok && refusal.ProblemType == "urn:ietf:params:acme:error:unauthorized" {
		return fmt.Errorf("%w: %w", errAccountRejected, err)
	}
	return err
}

// register creates the account unless the CA knows its key. A CA may have lost it, and may accept a binding only once.
func (c *caClient) register(ctx context.Context) error {
	account, err := c.acme.GetReg(ctx, "")
	switch {
	case errors.Is(err, acme.ErrNoAccount):
		account = &acme.Account{Contact: c.config.contact}
		if c.config.bindingID != "" {
			account.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: c.config.bindingID, Key: c.config.bindingKey.Expose()}
		}
		_, err = c.acme.Register(ctx, account, acme.AcceptTOS)
	case err != nil:
		err = markRejection(err)
	case c.config.contact != nil && !slices.Equal(account.Contact, c.config.contact):
		_, err = c.acme.UpdateReg(ctx, &acme.Account{Contact: c.config.contact})
	}
	return err
}

// prove lets the CA check one name, unless it has done so recently.
func (c *caClient) prove(ctx context.Context, authorizationURL string, publish func(name string, answer keyPair) error) error {
	authorization, err := c.acme.GetAuthorization(ctx, authorizationURL)
	if err != nil {
		return fmt.Errorf("reading the CA's challenge: %w", err)
	}
	if authorization.Status == acme.StatusValid {
		return nil
	}
	name := authorization.Identifier.Value
	at := slices.IndexFunc(authorization.Challenges, func(c *acme.Challenge) bool { return c.Type == "tls-alpn-01" })
	if at < 0 {
		return fmt.Errorf("the CA does not offer the tls-alpn-01 challenge for %q: enable it there, "+
			"or use --tls-cert with another ACME client", name)
	}
	challenge := authorization.Challenges[at]
	answer, err := c.acme.TLSALPN01ChallengeCert(challenge.Token, name) // with an ECDSA key
	if err != nil {
		return err
	}
	if err := publish(name, keyPair{&answer}); err != nil {
		return err
	}
	if challenge, err = c.acme.Accept(ctx, challenge); err == nil {
		err = challenge.Error // a CA may check at once, and leave the challenge pending after a failure (RFC 8555, section 8.2)
	}
	if err == nil {
		_, err = c.acme.WaitAuthorization(ctx, authorizationURL)
	}
	if err != nil {
		return failed("the CA's validation of "+name+" failed",
			"port 443 of that host name must reach a keyward process with --acme-directory, and a load balancer must pass TLS through", err)
	}
	return nil
}

// finalize fetches the certificate of an order whose names are proven.
func (c *caClient) finalize(ctx context.Context, order *acme.Order) (keyPair, error) {
	if _, err := c.acme.WaitOrder(ctx, order.URI); err != nil {
		return keyPair{}, err
	}
	key, err := newPrivateKey()
	if err != nil {
		return keyPair{}, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: c.config.names}, key.PrivateKey)
	if err != nil {
		return keyPair{}, err
	}
	chain, _, err := c.acme.CreateCertFromOrder(ctx, order, request, true)
	if err != nil {
		return keyPair{}, err
	}
	return newKeyPair(chain, key.PrivateKey)
}
