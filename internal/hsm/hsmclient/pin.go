package hsmclient

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/certexpiry"
	"keyward/internal/base/usertext"
)

// ErrExpired is the ErrUntrusted for a cluster certificate that would be accepted if it were pinned.
var ErrExpired = fmt.Errorf("%w: it has expired, and is not pinned (docs/hsms/cloudhsm-cli.md)", ErrUntrusted)

// checkExpiry rejects an expired chain unless its leaf is pinned. A cluster certificate cannot be
// renewed, and backups inherit it, so enforcing its expiry would lock every key for good.
func (t *trust) checkExpiry(ctx context.Context, chain []*x509.Certificate) error {
	leaf := chain[0]
	if t.isPinned(leaf) {
		return nil
	}

	if end := certexpiry.NotAfter(chain); t.now().After(end) && !t.confirm(ctx, leaf) {
		return fmt.Errorf("%w: it was valid until %s", ErrExpired, end.UTC().Format(time.RFC3339))
	}
	return nil
}

// confirm reports whether Config.LookUpPins returns leaf. It remembers a match, so that
// reconnecting does not depend on the control plane.
func (t *trust) confirm(ctx context.Context, leaf *x509.Certificate) bool {
	if leaf.Equal(t.confirmed.Load()) {
		return true
	}
	if t.lookUpPins == nil || !containsCertificate(t.lookUpPins(ctx), leaf) {
		return false
	}

	t.confirmed.Store(leaf)
	return true
}

// containsCertificate reports whether a PEM text contains c. A corrupted text pins nothing.
func containsCertificate(text []byte, c *x509.Certificate) bool {
	all, err := usertext.Certificates(text)
	return err == nil && slices.ContainsFunc(all, c.Equal)
}

// UnpinnedChain returns the cluster certificate and its issuers if the configuration does not pin
// that certificate. It returns nil if it does, or if no HSM is connected.
func (c *Cluster) UnpinnedChain() []*x509.Certificate {
	t := c.dialer.trust
	for _, l := range c.view.Load().connected.links {
		stored, _ := t.chains.Load(l.member.address)
		if chain, ok := stored.([]*x509.Certificate); ok && !t.isPinned(chain[0]) {
			return chain
		}
	}
	return nil
}

func (t *trust) isPinned(leaf *x509.Certificate) bool {
	return slices.ContainsFunc(t.accepted, leaf.Equal) || containsCertificate(t.pins, leaf)
}
