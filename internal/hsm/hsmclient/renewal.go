package hsmclient

import (
	"context"
	"crypto/tls"
	"errors"

	"keyward/internal/hsm/hsmproto"
)

// presentRenewal presents a renewed client certificate for l, and returns the certificate that it need not present again. TLS 1.3 cannot renegotiate,
// and a new connection would lose session keys, issued IVs and a login with MFA. So a second, short connection proves the certificate.
func (l *link) presentRenewal(ctx context.Context, presented *tls.Certificate) *tls.Certificate {
	c := l.member.cluster
	current := c.cfg.ClientCertificate()
	if current == presented {
		return presented
	}
	ctx, cancel := context.WithTimeout(ctx, c.timing.connect)
	defer cancel()
	conn, err := c.dialer.dial(ctx, l.member.address)
	if err != nil { // the certificate may not be valid yet, or its anchor not registered
		return presented
	}
	defer conn.Close()
	if err := conn.Call(ctx, hsmproto.OpRenew, l.conn.Binding(), nil); err != nil {
		return presented
	}
	return current
}

// isOutdated reports whether err refuses a certificate that has been renewed since l was dialled, so that a new connection may be accepted.
// That happens after a renewal in the last second.
func (l *link) isOutdated(err error) bool {
	return errors.Is(err, ErrCertificateRefused) && l.certificate != l.member.cluster.cfg.ClientCertificate()
}
