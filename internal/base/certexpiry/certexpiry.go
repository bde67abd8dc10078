// Package certexpiry separates the expiry of X.509 certificates from other verification failures.
package certexpiry

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// Verify returns the chain from leaf to one of the roots, even if certificates in it have expired.
// It checks signatures, constraints and start dates, but not host names or key usages. If several
// chains exist, as with a renewed CA, it returns the one that expires last.
//
// The caller must either check NotAfter, or compare leaf with a pinned certificate.
func Verify(leaf *x509.Certificate, issuers, roots []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	// Package x509 reads dates from the parsed fields and verifies signatures over the raw bytes,
	// so a copy with another NotAfter passes or fails every other check like the original.
	originals := make(map[*x509.Certificate]*x509.Certificate)
	unexpired := func(c *x509.Certificate) *x509.Certificate {
		clone := *c
		clone.NotAfter = now
		originals[&clone] = c
		return &clone
	}
	pool := func(certificates []*x509.Certificate) *x509.CertPool {
		p := x509.NewCertPool()
		for _, c := range certificates {
			p.AddCert(unexpired(c))
		}
		return p
	}

	chains, err := unexpired(leaf).Verify(x509.VerifyOptions{
		Roots:         pool(roots),
		Intermediates: pool(issuers),
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return nil, err
	}

	for _, chain := range chains {
		for i, clone := range chain {
			chain[i] = originals[clone]
		}
	}
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return NotAfter(a).Compare(NotAfter(b)) }), nil
}

// NotAfter returns the earliest expiry in a chain, which must not be empty.
func NotAfter(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

// Rejected returns the certificates of a TLS handshake that failed because of an expiry: the
// server's certificate and then, if a CA expired instead, that CA. It returns nil for other errors.
// The certificates are unverified, so use them only to explain the failure.
func Rejected(err error) []*x509.Certificate {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired {
		return nil
	}
	if time.Now().Before(invalid.Cert.NotAfter) {
		return nil // x509.Expired also stands for "not valid yet"
	}

	handshake, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || handshake.UnverifiedCertificates[0].Equal(invalid.Cert) {
		return []*x509.Certificate{invalid.Cert}
	}
	return []*x509.Certificate{handshake.UnverifiedCertificates[0], invalid.Cert}
}
