package hsmclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/certexpiry"
	"keyward/internal/base/usertext"
)

// trust verifies an HSM's certificate before anything is sent to the HSM.
type trust struct {
	anchors   []*x509.Certificate
	accepted  []*x509.Certificate // certificates that need no partition name
	exclusive bool                // only the certificate in accepted is valid
	now       func() time.Time

	pins       []byte                           // Config.Pins
	lookUpPins func(context.Context) []byte     // Config.LookUpPins
	confirmed  atomic.Pointer[x509.Certificate] // the last match of lookUpPins
	chains     sync.Map                         // the last verified chain by HSM address
}

// partitionName matches the common name of cluster certificates, such as "HSM:1A2B3C:PARTN:1, for FIPS mode". The first
// HSM names its partition in the certificate signing request, which the customer's CA signs (CloudHSM User Guide,
// "Initialize the cluster in AWS CloudHSM").
var partitionName = regexp.MustCompile(`^HSM:[^:]+:PARTN:[0-9]`)

func newTrust(cfg Config) (*trust, error) {
	anchors, err := usertext.Certificates(cfg.TrustAnchor)
	if err != nil {
		return nil, fmt.Errorf("hsmclient: trust anchor: %w", err)
	}
	t := &trust{anchors: anchors, now: cfg.Now, accepted: anchors, pins: cfg.Pins, lookUpPins: cfg.LookUpPins}
	if len(cfg.ClusterCertificate) == 0 {
		return t, nil
	}
	leaf, err := usertext.Certificates(cfg.ClusterCertificate)
	if err != nil {
		return nil, fmt.Errorf("hsmclient: cluster certificate: %w", err)
	}
	t.accepted, t.exclusive = leaf[:1], true
	return t, nil
}

// config replaces Go's own verification, which requires a host name that cluster certificates do not have.
func (t *trust) config(ctx context.Context, address string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // VerifyConnection verifies instead, also on resumption
		VerifyConnection:   func(s tls.ConnectionState) error { return t.verify(ctx, address, s.PeerCertificates) },
	}
}

func (t *trust) verify(ctx context.Context, address string, presented []*x509.Certificate) error {
	if len(presented) == 0 {
		return fmt.Errorf("%w: none was presented", ErrUntrusted)
	}

	chain, err := certexpiry.Verify(presented[0], presented[1:], t.anchors, t.now())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUntrusted, err)
	}
	if err := t.identify(chain[0]); err != nil {
		return err
	}
	if err := t.checkExpiry(ctx, chain); err != nil {
		return err
	}

	t.chains.Store(address, chain)
	return nil
}

// identify distinguishes the cluster's certificate from the customer CA's other certificates, such as a web server's.
func (t *trust) identify(leaf *x509.Certificate) error {
	switch {
	case slices.ContainsFunc(t.accepted, leaf.Equal):
		return nil
	case t.exclusive:
		return fmt.Errorf("%w: it is not the cluster's", ErrUntrusted)
	case !partitionName.MatchString(leaf.Subject.CommonName):
		return fmt.Errorf("%w: its common name %q is not that of an HSM", ErrUntrusted, leaf.Subject.CommonName)
	}
	return nil
}
