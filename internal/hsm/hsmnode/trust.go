package hsmnode

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/usertext"
	"keyward/internal/hsm/hsmproto"
)

// roots are the certificates that an HSM trusts.
type roots struct {
	provider     *x509.Certificate
	manufacturer *x509.Certificate
}

func parseRoots(c *hsmproto.BootConfig) (roots, error) {
	provider, err := x509.ParseCertificate(c.ProviderRoot)
	if err != nil {
		return roots{}, fmt.Errorf("hsmnode: provider root: %w", err)
	}
	manufacturer, err := x509.ParseCertificate(c.ManufacturerRoot)
	if err != nil {
		return roots{}, fmt.Errorf("hsmnode: manufacturer root: %w", err)
	}
	return roots{provider, manufacturer}, nil
}

// issued checks that root itself issued cert, and that its validity has begun. Certificates from intermediate authorities
// are rejected, because hardware keys may certify partitions, but not peers or the control plane.
//
// Expiry is not checked. The membership pins each hardware certificate, and HSMs that were created
// together would otherwise all stop together, with none left to copy the keys from.
func issued(cert, root *x509.Certificate) error {
	if !bytes.Equal(cert.RawIssuer, root.RawSubject) {
		return errors.New("hsmnode: the certificate has another issuer")
	}
	if err := cert.CheckSignatureFrom(root); err != nil {
		return fmt.Errorf("hsmnode: the certificate is not its issuer's: %w", err)
	}
	if time.Now().Before(cert.NotBefore) {
		return errors.New("hsmnode: the certificate is not valid now")
	}
	return nil
}

// parseHardware parses and verifies the hardware certificate of an incarnation, which the provider issued.
func (r roots) parseHardware(der []byte, incarnation string) (*x509.Certificate, *ecdsa.PublicKey, error) {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("hsmnode: hardware certificate: %w", err)
	}
	if err := issued(cert, r.provider); err != nil {
		return nil, nil, err
	}
	key, ok := cert.PublicKey.(*ecdsa.PublicKey)
	if !ok || hsmproto.HardwareName(cert) != incarnation {
		return nil, nil, errors.New("hsmnode: the hardware certificate is another node's")
	}
	return cert, key, nil
}

// checkBoot checks that both certificates are for this HSM's key, and that certificates from the hardware key will
// verify under both roots.
func (r roots) checkBoot(c *hsmproto.BootCertificates, incarnation string, key *ecdsa.PublicKey) (*x509.Certificate, error) {
	provider, certified, err := r.parseHardware(c.Provider, incarnation)
	if err != nil {
		return nil, err
	}
	manufacturer, err := x509.ParseCertificate(c.Manufacturer)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: manufacturer's hardware certificate: %w", err)
	}
	if err := issued(manufacturer, r.manufacturer); err != nil {
		return nil, err
	}
	second, ok := manufacturer.PublicKey.(*ecdsa.PublicKey)
	if !ok || !certified.Equal(key) || !second.Equal(key) {
		return nil, errors.New("hsmnode: the hardware certificates are for another key")
	}
	if !bytes.Equal(provider.RawSubject, manufacturer.RawSubject) {
		return nil, errors.New("hsmnode: the hardware certificates differ in their subject")
	}
	return provider, nil
}

// tlsBase returns settings for all ports. Without session tickets every connection authenticates again, so that fencing
// takes effect at once.
func tlsBase() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true}
}

// managementTLS accepts only the control plane of this HSM's supervisor.
func (n *node) managementTLS() *tls.Config {
	c := tlsBase()
	c.NextProtos = []string{hsmproto.Protocol(n.config.Supervisor)}
	c.Certificates = []tls.Certificate{n.hardware}
	c.ClientAuth = tls.RequireAnyClientCert // VerifyConnection verifies it
	c.VerifyConnection = func(s tls.ConnectionState) error {
		leaf := s.PeerCertificates[0]
		if leaf.Subject.CommonName != hsmproto.ControlPlaneName || !hasUsage(leaf, x509.ExtKeyUsageClientAuth) {
			return errors.New("hsmnode: not the control plane")
		}
		if own := n.config.ControlPlane; len(own) > 0 && !bytes.Equal(leaf.Raw, own) {
			return errors.New("hsmnode: not the control plane that has started this HSM")
		}
		if time.Now().After(leaf.NotAfter) {
			return errors.New("hsmnode: the control plane's certificate has expired")
		}
		return issued(leaf, n.roots.provider)
	}
	return c
}

func hasUsage(cert *x509.Certificate, usage x509.ExtKeyUsage) bool {
	for _, u := range cert.ExtKeyUsage {
		if u == usage {
			return true
		}
	}
	return false
}

// peerTLS accepts only members of the cluster, with exactly the certificates that the control plane recorded, and with their peer keys.
func (n *node) peerTLS(protocols ...string) *tls.Config {
	c := tlsBase()
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return n.peerCertificate(hello.ServerName == peerKeyName), nil
	}
	c.ClientAuth = tls.RequireAnyClientCert
	c.NextProtos = protocols
	c.VerifyConnection = func(s tls.ConnectionState) error {
		_, err := n.peerOf(s)
		return err
	}
	// Peers have no host names, so VerifyConnection replaces Go's own verification, also for outgoing connections.
	c.InsecureSkipVerify = true
	return c
}

// dialTLS is peerTLS for a connection to a member.
func (n *node) dialTLS(m hsmproto.Member, protocol string) *tls.Config {
	c := n.peerTLS(protocol)
	required, _ := n.requiredKey(m.HsmID)
	if required != "" {
		c.ServerName = peerKeyName
	}
	c.Certificates = []tls.Certificate{*n.peerCertificate(required != "")}
	return c
}

// peerID is what the other side of a connection has proved.
type peerID struct {
	incarnation string
	key         string // fingerprint of its peer key; empty if it has none
}

// peerOf returns the member on the other side of a connection.
func (n *node) peerOf(s tls.ConnectionState) (peerID, error) {
	hardware, proved, err := splitChain(s.PeerCertificates)
	if err != nil {
		return peerID{}, err
	}
	for _, m := range n.vault.get().Members {
		if m.IncarnationID == n.config.IncarnationID || !bytes.Equal(m.Hardware, hardware.Raw) {
			continue
		}
		if required, _ := n.requiredKey(m.HsmID); proved != required {
			return peerID{}, errPeerKey
		}
		return peerID{m.IncarnationID, proved}, issued(hardware, n.roots.provider)
	}
	return peerID{}, errors.New("hsmnode: not a member of this cluster")
}

// clientTLS presents the cluster certificate. Before initialization it presents the HSM's own certificate, which no
// customer's CA has signed.
func (n *node) clientTLS() *tls.Config {
	c := tlsBase()
	c.NextProtos = []string{hsmproto.Protocol(n.config.Supervisor)}
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return n.clientCertificate() }
	c.ClientAuth, c.ClientCAs = tls.RequestClientCert, n.requiredCAs() // client.enforce verifies it
	return c
}

func (n *node) clientCertificate() (*tls.Certificate, error) {
	g := n.group.Load()
	if g == nil {
		return &n.hardware, nil
	}
	d := n.vault.get()
	for _, q := range []hsmproto.InitializeRequest{g.state.identity(), d.Identity} {
		if q.ClusterCertificate != "" {
			return clusterChain(q.ClusterCertificate, q.TrustAnchor, g.partitionKey)
		}
	}
	if a := d.Attestation; a != nil {
		certs, err := usertext.Certificates([]byte(a.Certificate))
		if err != nil {
			return nil, err
		}
		return &tls.Certificate{
			Certificate: [][]byte{certs[0].Raw, n.hardware.Certificate[0]}, PrivateKey: g.partitionKey, Leaf: certs[0],
		}, nil
	}
	return &n.hardware, nil
}
