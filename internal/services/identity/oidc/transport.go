package oidc

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // IAM defines thumbprints with it
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"keyward/internal/base/internet"
	"keyward/internal/base/usertext"
)

// Trust is an account's settings for the connections to one provider.
type Trust struct {
	Account string
	Created time.Time // distinguishes a provider from a deleted one with the same issuer
	// Authorities (PEM) and Thumbprints apply if the system's CAs do not verify a certificate.
	Authorities string
	Thumbprints []string
	// Confined allows only public addresses and Config.Allowed. The owner of a provider chooses the addresses that keyward calls.
	Confined bool
}

func (t Trust) equal(u Trust) bool {
	return t.Created.Equal(u.Created) && t.Authorities == u.Authorities && slices.Equal(t.Thumbprints, u.Thumbprints) && t.Confined == u.Confined
}

// verify checks a server's chain. A thumbprint makes one of its certificates a root, so names, dates and signatures still count (IAM API
// Reference, UpdateOpenIDConnectProviderThumbprint).
func (t Trust) verify(host string, chain []*x509.Certificate) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	own := x509.NewCertPool()
	stored, _ := usertext.Certificates([]byte(t.Authorities)) // checked before they were stored; an empty text has none
	for _, certificate := range stored {
		own.AddCert(certificate)
	}
	for _, certificate := range chain {
		options.Intermediates.AddCert(certificate)
		thumbprint := Thumbprint(certificate)
		if slices.ContainsFunc(t.Thumbprints, func(given string) bool { return strings.EqualFold(given, thumbprint) }) {
			own.AddCert(certificate)
		}
	}
	verified, err := chain[0].Verify(options)
	if err != nil && !own.Equal(x509.NewCertPool()) {
		options.Roots = own
		return chain[0].Verify(options)
	}
	return verified, err
}

// Thumbprint returns a certificate's thumbprint as IAM has it.
func Thumbprint(c *x509.Certificate) string {
	sum := sha1.Sum(c.Raw) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}

// EncodeAuthorities returns certificates in the form of Trust.Authorities.
func EncodeAuthorities(all []*x509.Certificate) (text string) {
	for _, c := range all {
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text
}

// Hosts are names and networks that confined providers may use although they may be internal.
type Hosts struct {
	names    []string
	networks []netip.Prefix
}

var hostName = regexp.MustCompile(`^([a-z0-9-]+\.)*[a-z][a-z0-9-]*$`)

// ParseHosts reads host names, addresses and networks.
func ParseHosts(texts []string) (h Hosts, _ error) {
	for _, text := range texts {
		text = strings.ToLower(strings.TrimSpace(text))
		if network, err := netip.ParsePrefix(text); err == nil {
			h.networks = append(h.networks, network)
		} else if a, err := netip.ParseAddr(text); err == nil {
			h.networks = append(h.networks, netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()))
		} else if hostName.MatchString(text) {
			h.names = append(h.names, text)
		} else {
			return Hosts{}, fmt.Errorf("%q is not a host name, an address or a network such as 10.0.5.0/24; leave out the scheme and the port", text)
		}
	}
	return h, nil
}

// check returns an error if a confined provider must not be at an address.
func (h Hosts) check(a netip.Addr) error {
	if a = a.Unmap(); !internet.IsPublic(a) && !internet.Contains(h.networks, a) {
		return fmt.Errorf("%s is an internal address, which only the management account's providers may use; "+
			"allow it with --issuer-hosts", a)
	}
	return nil
}

// control implements net.Dialer.Control. It gets the address after the name was resolved, so a name cannot change its meaning after the check.
func (h Hosts) control(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	return h.check(to.Addr())
}

// pin returns a request for an allowed address of r's host. A proxy would resolve the name again, and might get another address.
func (h Hosts) pin(r *http.Request) (*http.Request, error) {
	all, err := net.DefaultResolver.LookupNetIP(r.Context(), "ip", r.URL.Hostname())
	for _, a := range all {
		if err = h.check(a); err != nil {
			continue
		}
		pinned := r.Clone(r.Context())
		pinned.Host, pinned.URL.Host = r.URL.Host, net.JoinHostPort(a.Unmap().String(), r.URL.Port())
		return pinned, nil
	}
	return nil, cmp.Or(err, errors.New("the host has no address"))
}

// transport sends requests under one Trust. Each request, also each redirect, gets a new connection, so none outlives a change of the Trust.
type transport struct {
	Trust
	allowed Hosts
	proxy   func(*http.Request) (*url.URL, error)
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	proxy, err := t.proxy(r)
	if err != nil {
		return nil, err
	}
	host, dialer := r.URL.Hostname(), &net.Dialer{Timeout: fetchTimeout}
	secure := &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection replaces it
		VerifyConnection: func(s tls.ConnectionState) error {
			if _, err := t.verify(cmp.Or(s.ServerName, host), s.PeerCertificates); err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
			}
			return nil
		},
	}
	switch {
	case !t.Confined || slices.Contains(t.allowed.names, strings.ToLower(host)):
	case proxy == nil:
		dialer.Control = t.allowed.control
	default:
		secure.ServerName = host
		if r, err = t.allowed.pin(r); err != nil {
			return nil, err
		}
	}
	once := &http.Transport{
		Proxy: http.ProxyURL(proxy), DialContext: dialer.DialContext, DisableKeepAlives: true,
		TLSClientConfig: secure, TLSHandshakeTimeout: fetchTimeout, MaxResponseHeaderBytes: maxDocument,
	}
	if proxy != nil { // the provider's name and CAs do not apply to the proxy's own certificate
		once.DialTLSContext = (&tls.Dialer{NetDialer: dialer}).DialContext
	}
	return once.RoundTrip(r)
}
