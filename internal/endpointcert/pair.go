package endpointcert

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
)

// file is a PEM file of the operator.
type file struct {
	path   string
	blocks []*pem.Block
}

// pair returns the certificate in one file with the key in the other. Both may be the same file. The certificates of the chain may be in any
// order. Errors have no part of the key.
func pair(certificate, key file) (*tls.Certificate, error) {
	if certificate.block(pemCertificate) == nil && certificate.block(pemKey) != nil && key.block(pemCertificate) != nil && key.block(pemKey) == nil {
		return nil, fmt.Errorf("--tls-cert and --tls-key are swapped: %s is the key, and %s the certificate", certificate.path, key.path)
	}
	all, err := certificate.certificates()
	if err != nil {
		return nil, fmt.Errorf("the endpoint's certificate %s: %w", certificate.path, err)
	}
	private, err := key.privateKey()
	if err != nil {
		return nil, fmt.Errorf("the endpoint's key %s: %w", key.path, err)
	}
	own := slices.IndexFunc(all, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(private.Public())
	})
	if own < 0 {
		return nil, fmt.Errorf("the key %s does not belong to the endpoint's certificate %s: "+
			"set --tls-key to the key with which that certificate was requested",
			key.path, certificate.path)
	}
	leaf := all[own]
	chain := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: private, Leaf: leaf}
	for _, c := range usertext.Chain(slices.Delete(all, own, own+1)) {
		if !c.IsCA && c.CheckSignatureFrom(leaf) == nil {
			return nil, fmt.Errorf("the key %s belongs to a CA in %s: set --tls-key to the key of the certificate for %s", key.path, certificate.path, c.Subject)
		}
		chain.Certificate = append(chain.Certificate, c.Raw)
	}
	return chain, nil
}

// Ends of the labels of PEM blocks. Keys have several labels, such as RSA PRIVATE KEY.
const (
	pemCertificate = "CERTIFICATE"
	pemKey         = "PRIVATE KEY"
)

// block returns the first block whose label has the end, or nil.
func (f file) block(end string) *pem.Block {
	for _, b := range f.blocks {
		if strings.HasSuffix(b.Type, end) {
			return b
		}
	}
	return nil
}

// certificates returns the certificates of the file, at least one.
func (f file) certificates() (all []*x509.Certificate, err error) {
	for _, block := range f.blocks {
		if block.Type != pemCertificate {
			continue
		}
		c, err := usertext.Certificate(block)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if all == nil {
		_, err = usertext.Certificate(f.blocks[0])
	}
	return all, err
}

// privateKey returns the private key of the file.
func (f file) privateKey() (crypto.Signer, error) {
	block := f.block(pemKey)
	if block == nil {
		return nil, fmt.Errorf("it contains no private key, only a PEM block of type %s; "+
			"set --tls-key to the file with the line -----BEGIN PRIVATE KEY-----", f.blocks[0].Type)
	}
	if strings.HasPrefix(block.Type, "ENCRYPTED") || block.Headers["DEK-Info"] != "" {
		return nil, fmt.Errorf("it is encrypted; decrypt it, and set --tls-key to the new file: %s",
			terminal.Command("openssl", "pkey", "-in", f.path, "-out", f.path+".decrypted"))
	}
	if block.Type == "OPENSSH PRIVATE KEY" {
		return nil, fmt.Errorf("it is in OpenSSH's format; copy it, convert the copy, and set --tls-key to the copy: %s",
			terminal.Command("ssh-keygen", "-p", "-N", "", "-m", "pkcs8", "-f", f.path+".copy"))
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	key, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil after an error
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, fmt.Errorf("its %s block is corrupted, or is not an RSA, ECDSA or Ed25519 key", block.Type)
}
