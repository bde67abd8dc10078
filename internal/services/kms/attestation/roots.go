package attestation

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"time"
)

// AWSFingerprint identifies the root of real enclaves in AWS's commercial Regions.
const AWSFingerprint = "641a0321a3e244efe456463195d606317ed7cdcc3c1756e09893f3c68f79bb5b"

// Fingerprint returns the SHA-256 digest of a certificate in hexadecimal.
func Fingerprint(c *x509.Certificate) string { return fmt.Sprintf("%x", sha256.Sum256(c.Raw)) }

// CheckRoot returns an error if no valid document can have c as its root.
func CheckRoot(c *x509.Certificate, now time.Time) error {
	switch {
	case !isAuthority(c):
		return fmt.Errorf("%q is not a CA with the key usage keyCertSign", c.Subject)
	case len(c.Raw) > maxField:
		return fmt.Errorf("%q has more than %d bytes, so no document can contain it", c.Subject, maxField)
	case now.After(c.NotAfter):
		return fmt.Errorf("%q expired on %s", c.Subject, c.NotAfter.Format(time.DateOnly))
	}
	return nil
}
