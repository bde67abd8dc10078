package addressbook

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"slices"
)

// A cluster that enforces mutual TLS still accepts the installation's own clients, such as key stores. Each process of the installation has a
// client key for that, which is only in its memory, so no copy of the installation has it. HSMs know the keys by their fingerprints.

// Fingerprint returns the SHA-256 hash of a certificate's public key, in hex.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// newClientCertificate returns a self-signed certificate for a new key. HSMs read only its key.
func newClientCertificate() *tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := new(x509.Certificate)
	template.Subject.CommonName = "keyward installation"
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: must(x509.ParseCertificate(der))}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // the arguments are constants, and crypto/rand never fails
	}
	return v
}

// ClientCertificate returns this process's certificate for the client port of HSMs.
func (b *Book) ClientCertificate() *tls.Certificate { return b.client }

// ClientKey returns the Fingerprint of ClientCertificate.
func (b *Book) ClientKey() string { return Fingerprint(b.client.Leaf) }

// SetClientKeys replaces the fingerprints of the client keys of all nodes.
func (b *Book) SetClientKeys(keys []string) {
	b.mu.Lock()
	same := slices.Equal(keys, b.clientKeys)
	if !same {
		b.clientKeys, b.unsaved = keys, true
	}
	b.mu.Unlock()
	if !same {
		_ = b.Save() // the next Save repeats it
	}
}

// stored returns the entries for the file.
func (b *Book) stored() []Entry {
	all := b.sorted()
	for i, e := range all {
		if e.Supervisor == b.supervisor {
			all[i].ClientKeys = b.clientKeys
		}
	}
	return all
}
