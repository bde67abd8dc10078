//go:build long

package endings

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"

	"keyward/internal/keywardtest/must"
)

// credential is a certificate with its key.
type credential struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func (l *life) newKey() *ecdsa.PrivateKey {
	return must.Value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(l.t)
}

// newAuthority returns a CA with a new name. It is a root if issuer is nil.
func (l *life) newAuthority(issuer *credential, end time.Time) *credential {
	key := l.newKey()
	if issuer == nil {
		issuer = &credential{key: key}
	}
	return &credential{l.sign(authorityTemplate("CA "+rand.Text()), key.Public(), issuer, end), key}
}

func authorityTemplate(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
}

// newLeaf returns a credential for a client, or for a server with that name or on 127.0.0.1.
func (l *life) newLeaf(name string, issuer *credential, end time.Time) *credential {
	key := l.newKey()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	return &credential{l.sign(template, key.Public(), issuer, end), key}
}

// sign returns a certificate that begins now. It is its own issuer if issuer has only a key.
func (l *life) sign(template *x509.Certificate, public any, issuer *credential, end time.Time) *x509.Certificate {
	template.NotBefore, template.NotAfter = l.now().Add(-time.Minute), end
	parent := issuer.certificate
	if parent == nil {
		parent = template
	}
	der := must.Value(x509.CreateCertificate(rand.Reader, template, parent, public, issuer.key))(l.t)
	return must.Value(x509.ParseCertificate(der))(l.t)
}

// write writes base.key, and base.crt with the certificates of the issuers after the credential's.
func (l *life) write(base string, c *credential, issuers ...*credential) {
	key := must.Value(x509.MarshalPKCS8PrivateKey(c.key))(l.t)
	must.Do(l.t, os.WriteFile(base+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	chain := []*x509.Certificate{c.certificate}
	for _, issuer := range issuers {
		chain = append(chain, issuer.certificate)
	}
	l.writeCertificates(base+".crt", chain...)
}

func (l *life) writeCertificates(path string, all ...*x509.Certificate) {
	var text []byte
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	must.Do(l.t, os.WriteFile(path, text, 0o600))
}
