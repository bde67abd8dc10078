package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/wire/httpserver"
	"keyward/internal/endpointcert"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/installation"
	"keyward/internal/provision"
	"keyward/internal/seed"
	"keyward/internal/services/kms/access"
)

// Time limits of the endpoint.
const (
	headerTimeout  = 10 * time.Second // reading a request's headers
	requestTimeout = 60 * time.Second // reading a request, including its body
	answerTimeout  = 2 * time.Minute  // from the end of a request's headers until its answer is sent
	idleTimeout    = 11 * time.Minute // a connection without requests; Google's load balancers keep theirs for 10 minutes, others for less
)

// maxHeader limits a request's header, in bytes. The longest legitimate one is a GET of AssumeRoleWithWebIdentity, whose
// token may have 20,000 characters.
const maxHeader = 32 << 10

// endpointRoots is the file in the data directory with the certificates that clients of the endpoint trust.
const endpointRoots = "endpoint.crt"

// Endpoint says how clients reach an installation.
type Endpoint struct {
	URL string // for clients on this machine
	// Remote is the URL for clients on other machines, if it is another one, and CABundle the file with the certificate that
	// they must trust. Both may be empty.
	Remote, CABundle string
	// Fault is the reason why /readyz fails at the end of the start, or "".
	Fault string
}

// started returns the endpoint at the end of the start.
func (i *core) started(ctx context.Context) Endpoint {
	at := i.endpoint
	at.Fault = i.whyNotReady(ctx, false)
	return at
}

// listen opens the endpoint and writes its address to DIR/env.
func (i *standalone) listen(ctx context.Context) error {
	l, err := i.common.listen(ctx)
	if err != nil {
		return err
	}
	l = i.usePort(l)
	if i.config.TLSSelfSigned {
		names, _ := i.config.names()
		config, err := i.selfSign(ctx, endpointcert.HostNames(ctx, names...), i.config.path(endpointRoots))
		if err != nil {
			return errors.Join(err, l.Close())
		}
		i.ownTLS = trusting(i.selfSigned.Load().Authority().Roots())
		l = tls.NewListener(l, config)
	} else if i.acme != nil {
		if err := i.trustACME(); err != nil {
			return errors.Join(err, l.Close())
		}
	} else if i.common.tlsFiles != nil {
		i.ownTLS = trusting(i.common.tlsFiles.Roots())
	}
	if err := i.startSelfCheck(ctx); err != nil {
		return errors.Join(err, l.Close())
	}
	if err := i.pinClusterCertificates(ctx); err != nil {
		i.config.Log.Warn("pinning cluster certificates for local HSM clients failed", "error", err)
	}
	i.serveOn(l)
	if err := i.environment(ctx).Write(i.config.path(installation.EnvFile)); err != nil {
		return err
	}
	if err := i.data.Dir.UpdateAccountFiles(); err != nil {
		i.config.Log.Warn("updating the env files of other accounts failed", "error", err)
	}
	return i.openSocket(i.data.Dir.Listen)
}

// listen opens the endpoint's port.
func (c *Common) listen(ctx context.Context) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", c.Listen)
	if err != nil {
		return nil, fmt.Errorf("opening the endpoint: %w", err)
	}
	return l, nil
}

// usePort makes l the endpoint's port. Connections of the result use the certificate by ACME or of the operator, if there is one.
func (i *core) usePort(l net.Listener) net.Listener {
	l = i.common.trusted.Listener(l) // the PROXY protocol's header comes before TLS
	i.address = l.Addr().(*net.TCPAddr).AddrPort()
	i.dial = local(i.address).String()
	i.endpoint.URL = "http://" + i.dial
	host, port, _ := net.SplitHostPort(i.dial)
	if i.acme != nil {
		i.endpoint.URL = "https://" + net.JoinHostPort(i.acme.HostName(), port)
		return tls.NewListener(l, i.acmeTLS())
	}
	if i.common.tlsFiles == nil {
		return l
	}
	i.metrics.AddCertificate(i.common.tlsFiles)
	i.endpoint.URL = "https://" + net.JoinHostPort(i.common.tlsFiles.HostName(host), port)
	return tls.NewListener(l, tlsConfig(endpointcert.NoteServed(i.common.tlsFiles.Certificate, i.servedFile, i.common.Log)))
}

// newServer returns a server that passes requests to routes. It runs onShutdown when it ends.
func (c *Common) newServer(routes http.Handler, onShutdown ...func()) *httpserver.Server {
	h := &http.Server{
		Handler:           c.trusted.Handler(routes),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       requestTimeout,
		WriteTimeout:      answerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(c.Log.Handler(), slog.LevelWarn),
	}
	for _, f := range onShutdown {
		h.RegisterOnShutdown(f)
	}
	s := httpserver.New(h)
	s.ShareConns(c.trusted.Shares)
	return s
}

// serveOn serves the endpoint until the installation closes.
func (i *core) serveOn(l net.Listener) {
	routes := i.routes()
	s := i.common.newServer(routes, i.changes.Close)
	i.limitConnections(s)
	i.server = s
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			i.fail(fmt.Errorf("serving %s: %w", l.Addr(), err))
		}
	}()
	i.onClose(i.finishRequests)
	if f, ok := routes.(*forwarder); ok {
		i.onClose(f.Close)
	}
}

// proxyWarnings returns a warning for an hour after a policy needed a client's address that a trusted proxy did not report.
func (i *core) proxyWarnings() []string {
	last := i.handler.LastMissingAddress()
	if last == nil || time.Since(last.Time) > time.Hour {
		return nil
	}
	return []string{fmt.Sprintf("At %s, the trusted proxy %s forwarded a request without a client address, "+
		"so the request could not satisfy an aws:SourceIp condition. "+
		"Configure the proxy to send the headers in --proxy-headers, and route clients at trusted addresses through the proxy.",
		last.Time.UTC().Format("15:04 UTC"), last.Proxy)}
}

// local returns the address at which clients on this machine reach a listener. One that listens on all addresses is on
// 127.0.0.1 too, also if it listens on [::].
func local(listener netip.AddrPort) netip.AddrPort {
	address := listener.Addr().Unmap()
	if address.IsUnspecified() {
		address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.AddrPortFrom(address, listener.Port())
}

// selfSign issues the endpoint's certificates and chooses URLs that they are valid for.
func (i *core) selfSign(ctx context.Context, names []string, caFile string) (*tls.Config, error) {
	// Otherwise this process could miss that another node replaces the CA right now.
	i.replacer.mu.Lock()
	defer i.replacer.mu.Unlock()

	_, addresses := i.common.names()
	s := &endpointcert.SelfSigned{
		Settings:  i.data.DB,
		Sealer:    i.data.Root,
		Names:     names,
		Addresses: addresses,
		File:      caFile,
	}
	if err := s.Open(ctx); err != nil {
		return nil, err
	}
	i.selfSigned.Store(s)
	i.endpoint.URL = "https://" + i.dial
	i.endpoint.CABundle = s.File
	if i.address.Addr().IsUnspecified() && caFile != "" {
		i.endpoint.Remote = "https://" + net.JoinHostPort(i.remoteHost(), fmt.Sprint(i.address.Port()))
	}
	return tlsConfig(s.Certificate), nil
}

// names returns the host names and addresses that operators gave the endpoint.
func (c *Common) names() (names []string, addresses []netip.Addr) {
	all := c.TLSNames
	if host, _, err := net.SplitHostPort(c.Listen); err == nil && host != "" {
		all = append([]string{host}, all...)
	}
	for _, name := range all {
		if address, err := netip.ParseAddr(name); err != nil {
			names = append(names, name)
		} else if !address.IsUnspecified() {
			addresses = append(addresses, address.WithZone(""))
		}
	}
	return names, addresses
}

// remoteHost returns a name or address at which other machines reach this one: one that the operator gave, else the address of
// the interface with the default route, else the host name.
func (i *core) remoteHost() string {
	if len(i.common.TLSNames) > 0 {
		return i.common.TLSNames[0]
	}
	for _, documentation := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // RFC 5737 and RFC 3849
		if c, err := net.Dial("udp", documentation); err == nil { // sends nothing
			address := c.LocalAddr().(*net.UDPAddr).IP
			_ = c.Close() // it has sent nothing
			return address.String()
		}
	}
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return strings.ToLower(name)
}

func tlsConfig(certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) *tls.Config {
	return &tls.Config{
		GetCertificate: certificate,
		MinVersion:     tls.VersionTLS12, // AWS's minimum; older SDKs need it
		NextProtos:     []string{"http/1.1"},
	}
}

// trusting returns the configuration of a client that trusts only roots.
func trusting(roots *x509.CertPool) *tls.Config {
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}

// environment returns the content of DIR/env. An access key that somebody has put into the file stays, as long as it is valid.
func (i *standalone) environment(ctx context.Context) installation.Environment {
	e := installation.Environment{
		Endpoint: i.endpoint.URL, AccessKeyID: i.accessKeyID, SecretKey: i.secretKey, Region: i.data.Home.Region,
		Data: i.config.Data, CABundle: i.endpoint.CABundle,
	}
	if !strings.HasSuffix(e.Endpoint, "//"+i.dial) {
		e.LocalAddress = i.dial
	}
	old, _ := installation.ReadEnvironment(i.config.path(installation.EnvFile)) // a missing or damaged file has no key
	if valid, _ := i.identity.IsValid(ctx, old.AccessKeyID, old.SecretKey); valid {
		e.AccessKeyID, e.SecretKey = old.AccessKeyID, old.SecretKey
	}
	return e
}

// asAdministrator configures clients that call the endpoint with the administrator's access key, or without one as the root user.
func (i *standalone) asAdministrator() aws.Config {
	var signer aws.CredentialsProvider = credentials.NewStaticCredentialsProvider(i.accessKeyID, string(i.secretKey.Expose()), "")
	if i.accessKeyID == "" {
		signer = &installation.OwnerCredentials{Open: func(ctx context.Context) (aws.Credentials, error) {
			return i.data.OwnerSession(ctx, i.identity, installation.HostUser{})
		}}
	}
	return aws.Config{
		Region:       i.data.Home.Region,
		BaseEndpoint: aws.String(i.endpoint.URL),
		Credentials:  signer,
		HTTPClient:   i.ownClient(),
		AppID:        access.SetupAppID,
	}
}

// storeConfig configures the building of a key store with a cluster of its own.
func (i *standalone) storeConfig(name string, hsms int) provision.Config {
	client := i.asAdministrator()
	return provision.Config{
		Name: name, Count: hsms,
		KMS: kms.NewFromConfig(client), CloudHSM: cloudhsmv2.NewFromConfig(client), Endpoint: i.endpoint.URL,
		Subnets:   func(ctx context.Context) ([]string, error) { return i.network.DefaultSubnets(ctx, i.data.Home) },
		HSMs:      i.hsms.Addresses(),
		Configure: func(c clusterconfig.Config) error { return clusterconfig.Save(clusterconfig.DirIn(i.config.Data), c) },
		Data:      i.config.Data, Settings: i.data.DB, Sealer: i.data.Root,
		Progress: i.config.Progress, Log: i.config.Log,
	}
}

// ownClient returns a client for the endpoint of this process. It connects to the listener's address, whatever the URL's host
// name resolves to.
func (i *standalone) ownClient() *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, i.dial)
			if err != nil {
				return nil, err
			}
			return i.common.trusted.Own(c), nil
		},
		TLSClientConfig:     i.ownTLS.Clone(),
		MaxIdleConnsPerHost: seed.Parallel,
	}}
}
