package cloudhsm

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"keyward/internal/base/usertext"
)

// Limits of a trust anchor: number of certificates and size in bytes.
const (
	maxChain      = 4
	maxAnchorSize = 16 << 10
)

// checkInitialization validates the input of InitializeCluster, and returns both members as the API shows certificates. The trust anchor must
// be a self-signed certificate, or an ordered chain that ends in one, with supported algorithms. The signed certificate must be for the key of
// the CSR and signed by the anchor's first certificate. All must be valid now.
func checkInitialization(csr, signedCert, trustAnchor string, now time.Time) (certificate, anchor string, err error) {
	signed, err := parseCertificates("SignedCert", signedCert)
	if err != nil {
		return "", "", err
	}
	chain, err := parseCertificates("TrustAnchor", trustAnchor)
	if err != nil {
		return "", "", err
	}
	request, err := parseRequest(csr)
	if err != nil {
		return "", "", err
	}
	switch {
	case certifies(chain[0], request) && certifies(signed[0], request):
		return "", "", invalid("TrustAnchor contains the cluster certificate, which belongs in SignedCert. " +
			"It must contain only CA certificates.")
	case certifies(chain[0], request):
		return "", "", invalid("SignedCert and TrustAnchor are swapped: TrustAnchor is the certificate of the cluster.")
	case len(signed) != 1:
		return "", "", invalid("SignedCert must hold exactly one certificate. Certificates of CAs belong in TrustAnchor.")
	}
	if err := checkAnchor(chain, len(trustAnchor)); err != nil {
		return "", "", err
	}
	if err := checkSigned(signed[0], chain[0], request); err != nil {
		return "", "", err
	}
	if err := checkValidity(append(signed, chain...), now); err != nil {
		return "", "", err
	}
	for _, c := range chain {
		anchor += PEM(c.Raw)
	}
	return PEM(signed[0].Raw), anchor, nil
}

// certificatePattern is AWS's pattern for certificates (CloudHSM API Reference, "InitializeCluster"). It allows no comments.
const certificatePattern = `[a-zA-Z0-9+-/=\s]*`

var allowedBeginning = regexp.MustCompile(`^` + certificatePattern)

// checkCharacters checks a certificate's text against certificatePattern. The error has AWS's words, and says where to look.
func checkCharacters(member, text string) error {
	at := len(allowedBeginning.FindString(text))
	if at == len(text) {
		return nil
	}
	wrong, _ := utf8.DecodeRuneInString(text[at:])
	begin, end := strings.Index(text, "-----BEGIN "), strings.LastIndex(text, "-----END ")
	reason := fmt.Sprintf("It contains the character %q.", wrong)
	switch {
	case wrong == '\ufeff':
		reason = "It begins with a byte order mark: save the file in UTF-8 without one."
	case end >= 0 && (at < begin || at > end):
		reason = "It has a comment outside of the certificate: remove that, for example with openssl x509 -in FILE -out FILE.pem"
	}
	return invalid("1 validation error detected: Value at '%s' failed to satisfy constraint: Member must satisfy regular expression pattern: %s. %s",
		member, certificatePattern, reason)
}

func parseCertificates(member, text string) ([]*x509.Certificate, error) {
	all, err := usertext.Certificates([]byte(text))
	if err != nil {
		return nil, invalid("%s is not a PEM-encoded X.509 certificate: %v.", member, err)
	}
	return all, nil
}

// parseRequest parses the certificate signing request of an HSM.
func parseRequest(csr string) (*x509.CertificateRequest, error) {
	blocks, err := usertext.PEM([]byte(csr))
	if err != nil {
		return nil, fmt.Errorf("the stored certificate signing request: %w", err)
	}
	return x509.ParseCertificateRequest(blocks[0].Bytes)
}

// certifies reports whether c is a certificate for the key in the request.
func certifies(c *x509.Certificate, request *x509.CertificateRequest) bool {
	return bytes.Equal(c.RawSubjectPublicKeyInfo, request.RawSubjectPublicKeyInfo)
}

func checkAnchor(chain []*x509.Certificate, size int) error {
	if size > maxAnchorSize {
		return invalid("TrustAnchor is larger than %d bytes.", maxAnchorSize)
	}
	if len(chain) > maxChain {
		return invalid("TrustAnchor holds more than %d certificates.", maxChain)
	}
	for _, c := range chain {
		if err := checkIssuer(c); err != nil {
			return err
		}
	}
	for i, c := range chain {
		last := i == len(chain)-1
		switch {
		case last && !selfSigned(c):
			return invalid("TrustAnchor is not a self-signed certificate, nor a chain that ends in one.")
		case last:
		case selfSigned(c):
			return invalid("TrustAnchor is not an ordered chain: only its last certificate may be self-signed. Begin with the one that signed SignedCert.")
		case !bytes.Equal(c.RawIssuer, chain[i+1].RawSubject) || c.CheckSignatureFrom(chain[i+1]) != nil:
			return invalid("TrustAnchor is not an ordered chain: certificate %d was not issued by certificate %d.", i+1, i+2)
		}
	}
	return nil
}

// checkIssuer validates one certificate of a trust anchor.
func checkIssuer(c *x509.Certificate) error {
	if c.Version == 3 && !c.BasicConstraintsValid { // RFC 5280, section 6.1.4 (k)
		return invalid("TrustAnchor cannot be a CA: it is an X.509v3 certificate, but has no Basic Constraints. Create it with basicConstraints=critical,CA:TRUE.")
	}
	if c.BasicConstraintsValid && !c.IsCA {
		return invalid("TrustAnchor is not a certificate authority: its Basic Constraints say CA:FALSE.")
	}
	if c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0 {
		return invalid("TrustAnchor may not sign certificates: its Key Usage conflicts with its Basic Constraints.")
	}
	if !admittedKey(c) {
		return invalid("TrustAnchor has an unsupported key. Use RSA with 2048, 3072 or 4096 bits, or ECDSA on prime256v1, secp384r1 or secp521r1.")
	}
	return checkAlgorithm("TrustAnchor", c)
}

func selfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) && c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

var admittedAlgorithms = []x509.SignatureAlgorithm{
	x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA,
	x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS,
	x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512,
}

func checkAlgorithm(member string, c *x509.Certificate) error {
	if slices.Contains(admittedAlgorithms, c.SignatureAlgorithm) {
		return nil
	}
	return invalid("%s is signed with an unsupported algorithm. Use RSA or ECDSA with SHA-256, SHA-384 or SHA-512.", member)
}

func admittedKey(c *x509.Certificate) bool {
	switch key := c.PublicKey.(type) {
	case *rsa.PublicKey:
		return slices.Contains([]int{2048, 3072, 4096}, key.N.BitLen())
	case *ecdsa.PublicKey:
		return slices.Contains([]elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()}, key.Curve)
	default:
		return false
	}
}

func checkSigned(signed, issuer *x509.Certificate, request *x509.CertificateRequest) error {
	if err := checkAlgorithm("SignedCert", signed); err != nil {
		return err
	}
	if !certifies(signed, request) {
		return invalid("SignedCert does not certify the public key of the cluster's certificate signing request.")
	}
	named := bytes.Equal(signed.RawIssuer, issuer.RawSubject)
	switch err := signed.CheckSignatureFrom(issuer); {
	case err != nil && named:
		return invalid("SignedCert was not signed by TrustAnchor, but with the key of another CA of the same name.")
	case err != nil:
		return invalid("SignedCert was not signed by TrustAnchor (%s), but by %s.", issuer.Subject, signed.Issuer)
	case !named:
		return invalid("SignedCert was signed by TrustAnchor, but names another issuer: %s instead of %s.", signed.Issuer, issuer.Subject)
	}
	return nil
}

func checkValidity(all []*x509.Certificate, now time.Time) error {
	for i, c := range all {
		member := "TrustAnchor"
		if i == 0 {
			member = "SignedCert"
		}
		if now.Before(c.NotBefore) {
			return invalid("%s is not valid before %s.", member, c.NotBefore.UTC().Format(time.RFC3339))
		}
		if now.After(c.NotAfter) {
			return invalid("%s expired at %s.", member, c.NotAfter.UTC().Format(time.RFC3339))
		}
	}
	return nil
}
