package clusterconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"keyward/internal/base/usertext"
)

// ClientFiles are the paths of a client's PEM files for mutual TLS. Both are empty if the client has no certificate.
type ClientFiles struct {
	Certificate string `json:"clientCertHsmTlsPath,omitempty"` // the client's certificate, then its issuers
	Key         string `json:"clientKeyHsmTlsPath,omitempty"`
}

// Abs returns the absolute paths.
func (f ClientFiles) Abs() (ClientFiles, error) {
	certificate, first := filepath.Abs(f.Certificate)
	key, second := filepath.Abs(f.Key)
	return ClientFiles{certificate, key}, errors.Join(first, second)
}

// Read returns the certificate with its key, or nil if f is empty.
func (f ClientFiles) Read() (*tls.Certificate, error) {
	if f == (ClientFiles{}) {
		return nil, nil
	}
	chain, err := ReadPEM(f.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := ReadPEM(f.Key)
	defer clear(key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", f.Certificate, f.Key, err)
	}
	return &pair, nil
}

// Chain returns the certificates, or nil if the files cannot be used. It leaves out a root, because HSMs use their own copy.
func (f ClientFiles) Chain() []*x509.Certificate {
	pair, _ := f.Read() // connecting reports the error
	if pair == nil {
		return nil
	}
	chain, _ := x509.ParseCertificates(bytes.Join(pair.Certificate, nil))
	if n := len(chain) - 1; n > 0 && bytes.Equal(chain[n].RawIssuer, chain[n].RawSubject) {
		return chain[:n]
	}
	return chain
}

// ReadPEM returns the blocks of a file as plain PEM.
func ReadPEM(path string) (plain []byte, err error) {
	text, err := readSmall(path)
	defer clear(text)
	if err != nil {
		return nil, err
	}
	blocks, err := usertext.PEM(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, block := range blocks {
		if strings.Contains(block.Type+block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fmt.Errorf("%s has a passphrase; remove it: openssl pkey -in FILE -out NEW.key", path)
		}
		plain = append(plain, pem.EncodeToMemory(block)...)
	}
	return plain, nil
}
