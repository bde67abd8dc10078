package systemd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/base/usertext"
	"keyward/internal/installation"
)

// Endpoint is the service's API as seen from this host.
type Endpoint struct {
	installation.Environment
	// LocalURL contains the listener's address. After a restore, DNS may still lead to the lost host.
	LocalURL string
	// Client connects to that address for any URL, and verifies the service's certificate.
	Client *awshttp.BuildableClient
}

// Endpoint returns the service's endpoint without contacting it.
func (s *Service) Endpoint() (e Endpoint, err error) {
	err = s.Account.Run(func() error {
		if s.IsNode() {
			e.Environment, err = s.nodeEnvironment()
		} else {
			e.Environment, err = installation.ReadEnvironment(installation.Dir(s.Data()).Path(installation.EnvFile))
		}
		if err != nil {
			return err
		}

		public, err := url.Parse(e.Endpoint)
		if err != nil || public.Host == "" {
			return fmt.Errorf("the endpoint %q of %s is not a URL", e.Endpoint, s.Name)
		}
		address := cmp.Or(e.LocalAddress, public.Host)

		e.LocalURL = public.Scheme + "://" + address
		e.Client = awshttp.NewBuildableClient().WithTransportOptions(DialOnly(address), func(t *http.Transport) {
			t.TLSClientConfig = &tls.Config{
				RootCAs:    s.roots(e.CABundle),
				ServerName: public.Hostname(),
				MinVersion: tls.VersionTLS12,
			}
		})
		return nil
	})
	return e, err
}

// DialOnly makes a transport connect to one address, whatever the URL's host resolves to.
func DialOnly(address string) func(*http.Transport) {
	return func(t *http.Transport) {
		t.Proxy = nil
		t.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: queryTimeout}).DialContext(ctx, network, address)
		}
	}
}

// roots trusts the service's own certificate too, because this host may not know its private CA.
func (s *Service) roots(bundle string) *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}

	for _, path := range []string{bundle, s.Flag("tls-cert")} {
		certificates, _ := readCertificates(path) // the handshake reports a missing certificate
		for _, certificate := range certificates {
			pool.AddCert(certificate)
		}
	}
	return pool
}

func readCertificates(path string) ([]*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	certificates, err := usertext.Certificates(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return usertext.Chain(certificates), nil
}

// nodeEnvironment derives from a node's flags what "keyward up" writes to its env file.
func (s *Service) nodeEnvironment() (installation.Environment, error) {
	if s.Bool("tls-self-signed") {
		return installation.ReadEnvironment(installation.Dir(s.Flag("endpoint-dir")).Path(installation.NodeEnvFile))
	}

	host, port := s.listener()
	e := installation.Environment{LocalAddress: net.JoinHostPort(host, port), CABundle: s.Flag("acme-ca")}

	names, err := s.Names()
	if len(names) == 0 {
		e.Endpoint = "http://" + e.LocalAddress
	} else {
		e.Endpoint = "https://" + net.JoinHostPort(names[0], port)
	}
	return e, err
}

// listener returns where this host reaches the configured listener.
func (s *Service) listener() (host, port string) {
	host, port, _ = net.SplitHostPort(cmp.Or(s.Flag("listen"), installation.DefaultListen))
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return host, port
}

// Names returns the host names and addresses that are configured for the service's certificate.
// This host's name replaces a wildcard.
func (s *Service) Names() (names []string, err error) {
	names = slices.Concat(s.Settings.Values("tls-name"), s.Settings.Values("acme-name"))
	if s.Flag("tls-cert") == "" {
		return names, nil
	}

	chain, err := readCertificates(s.Flag("tls-cert"))
	if err != nil {
		return nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	host, _, _ = strings.Cut(strings.ToLower(host), ".")

	for _, name := range chain[0].DNSNames {
		names = append(names, strings.Replace(name, "*", host, 1))
	}
	for _, address := range chain[0].IPAddresses {
		names = append(names, address.String())
	}
	return names, nil
}

// Serves reports whether a URL has the service's port, and one of its names or its local address.
func (s *Service) Serves(endpoint string) bool {
	parsed, err := url.Parse(endpoint)
	if err != nil {
		return false
	}

	host, port := s.listener()
	names, _ := s.Names() // the local address needs no certificate
	names = append(names, host, "localhost")
	return cmp.Or(parsed.Port(), "443") == port && slices.Contains(names, parsed.Hostname())
}
