// Package attestation verifies the attestation documents of AWS Nitro Enclaves, and encrypts answers for the public keys in them. It follows
// the AWS Nitro Enclaves User Guide, "Verifying the root of trust", and AWS's "Nitro Enclaves Attestation Process".
package attestation

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/veraison/go-cose"
)

// Limits of a document. All but maxBundle are AWS's.
const (
	maxDocument = 16<<10 + 128 // bytes of the payload, and of COSE's header and signature
	maxField    = 1024         // bytes of a certificate, the public key, the user data or the nonce
	maxPCRs     = 32
	maxBundle   = 6 // certificates of CAs; AWS's documents have four
	maxAge      = 5 * time.Minute
)

// sign1Tag is the optional CBOR tag of a COSE_Sign1 structure (RFC 9052, section 4.2).
var sign1Tag = []byte{0xd2}

// ErrNitroTPM is returned by Parse for the document of an EC2 instance's TPM. It has the same root as an enclave's, but other measurements.
var ErrNitroTPM = errors.New("the document is of a NitroTPM")

// Enclave is the subject of a document.
type Enclave struct {
	ModuleID string `cbor:"module_id"`
	// PCRs are the platform configuration registers by index. PCR 0 is the digest of the enclave's image.
	PCRs      map[int][]byte `cbor:"pcrs"`
	PublicKey []byte         `cbor:"public_key"` // optional
}

// payload is the signed part of a document.
type payload struct {
	Enclave
	Digest      string          `cbor:"digest"`
	Timestamp   int64           `cbor:"timestamp"` // milliseconds since 1970
	Certificate []byte          `cbor:"certificate"`
	Bundle      [][]byte        `cbor:"cabundle"` // the root first
	UserData    []byte          `cbor:"user_data"`
	Nonce       []byte          `cbor:"nonce"`
	TPMPCRs     cbor.RawMessage `cbor:"nitrotpm_pcrs,omitempty"`
}

// Document is a well-formed attestation document. Only Verify returns its content.
type Document struct {
	message cose.UntaggedSign1Message
	payload payload
	chain   []*x509.Certificate // from the root to the signer
}

// Parse checks the form and the limits of a document. It verifies no signature, so it is cheap.
func Parse(data []byte) (*Document, error) {
	if len(data) > maxDocument {
		return nil, fmt.Errorf("the document has more than %d bytes", maxDocument)
	}
	var d Document
	if err := d.message.UnmarshalCBOR(bytes.TrimPrefix(data, sign1Tag)); err != nil {
		return nil, err
	}
	strict, err := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, FieldNameMatching: cbor.FieldNameMatchingCaseSensitive, TagsMd: cbor.TagsForbidden,
		MaxMapPairs: maxPCRs, MaxArrayElements: maxPCRs,
	}.DecMode()
	if err != nil {
		return nil, err
	}
	if err := strict.Unmarshal(d.message.Payload, &d.payload); err != nil {
		return nil, err
	}
	if err := d.payload.check(); err != nil {
		return nil, err
	}
	if d.chain, err = parseChain(append(d.payload.Bundle, d.payload.Certificate)); err != nil {
		return nil, err
	}
	return &d, nil
}

func (p *payload) check() error {
	switch {
	case p.TPMPCRs != nil:
		return ErrNitroTPM
	case p.ModuleID == "" || p.Timestamp <= 0 || len(p.PCRs) == 0:
		return errors.New("module_id, timestamp or pcrs is missing")
	case p.Digest != "SHA384":
		return errors.New("digest is not SHA384")
	case len(p.Bundle) == 0 || len(p.Bundle) > maxBundle:
		return fmt.Errorf("cabundle must have 1 to %d certificates", maxBundle)
	case max(len(p.PublicKey), len(p.UserData), len(p.Nonce)) > maxField:
		return fmt.Errorf("public_key, user_data or nonce has more than %d bytes", maxField)
	}
	for index, value := range p.PCRs {
		if err := CheckPCR(index, value); err != nil {
			return err
		}
	}
	return nil
}

// CheckPCR returns an error if no document can have this register.
func CheckPCR(index int, value []byte) error {
	if index < 0 || index >= maxPCRs {
		return fmt.Errorf("there is no PCR %d, only 0 to %d", index, maxPCRs-1)
	}
	if n := len(value); n != 32 && n != 48 && n != 64 {
		return fmt.Errorf("PCR %d has %d bytes instead of 32, 48 or 64", index, n)
	}
	return nil
}

// parseChain parses certificates of which each names the previous one as its issuer. Their subjects must differ. Otherwise package x509
// would try many paths, and one document could cost a hundred signature checks.
func parseChain(all [][]byte) (chain []*x509.Certificate, err error) {
	for n, der := range all {
		if len(der) > maxField {
			return nil, fmt.Errorf("a certificate has more than %d bytes", maxField)
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		repeated := slices.ContainsFunc(chain, func(other *x509.Certificate) bool { return bytes.Equal(other.RawSubject, c.RawSubject) })
		if repeated || n > 0 && !bytes.Equal(c.RawIssuer, chain[n-1].RawSubject) {
			return nil, errors.New("the certificates do not form a chain from the root to the signer")
		}
		chain = append(chain, c)
	}
	return chain, nil
}

// Verify checks the document's age, certificates and signature. Its errors complete the sentence "The attestation document …", and
// contain no text of the document.
func (d *Document) Verify(roots []*x509.Certificate, now time.Time) (*Enclave, error) {
	switch age := now.Sub(time.UnixMilli(d.payload.Timestamp)); {
	case age > maxAge:
		return nil, errors.New("exceeded the five-minute age limit") // clients of AWS KMS look for these words
	case age < -maxAge:
		return nil, errors.New("is dated more than five minutes in the future")
	}
	if err := d.verifyChain(roots, now); err != nil {
		return nil, err
	}
	verifier, err := cose.NewVerifier(cose.AlgorithmES384, d.chain[len(d.chain)-1].PublicKey)
	if err != nil || d.message.Verify(nil, verifier) != nil {
		return nil, errors.New("has an invalid signature")
	}
	return &d.payload.Enclave, nil
}

func (d *Document) verifyChain(roots []*x509.Certificate, now time.Time) error {
	authorities, signer := d.chain[:len(d.chain)-1], d.chain[len(d.chain)-1]
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	trusted := false
	for _, root := range roots {
		if bytes.Equal(root.RawSubjectPublicKeyInfo, authorities[0].RawSubjectPublicKeyInfo) {
			options.Roots.AddCert(root)
			trusted = true
		}
	}
	if !trusted {
		return errors.New("has a root that this installation does not trust")
	}
	for _, c := range authorities[1:] {
		if !isAuthority(c) {
			return errors.New("has a CA that may not sign certificates")
		}
		options.Intermediates.AddCert(c)
	}
	if signer.IsCA || signer.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return errors.New("has a certificate that may not sign documents")
	}
	_, err := signer.Verify(options)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return errors.New("has a certificate that has expired or is not valid yet")
	}
	if err != nil {
		return errors.New("has an invalid certificate chain")
	}
	return nil
}

// isAuthority reports whether c may sign certificates. Package x509 would also accept a CA without any key usage.
func isAuthority(c *x509.Certificate) bool { return c.IsCA && c.KeyUsage&x509.KeyUsageCertSign != 0 }
