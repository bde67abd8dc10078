package hsmclient

import (
	"context"
	"errors"

	"keyward/internal/hsm/hsmproto"
)

// ErrCertificateRefused means that the cluster enforces mutual TLS and does not accept Config.ClientCertificate.
var ErrCertificateRefused error = &hsmproto.Error{Code: hsmproto.CodeClientCertificate}

// MTLS returns the cluster's settings for mutual TLS. It needs no login.
func (c *Cluster) MTLS(ctx context.Context) (reply hsmproto.MTLSReply, err error) {
	err = c.call(ctx, needConn, hsmproto.OpMTLS, hsmproto.Empty{}, &reply)
	return reply, err
}

// RegisterAnchor adds a trust anchor with a DER chain. Like the two methods below, it needs an admin's login, takes an optional approval,
// and may return ErrAmbiguous.
func (c *Cluster) RegisterAnchor(ctx context.Context, chain [][]byte, approval *hsmproto.Approval) (added hsmproto.TrustAnchor, err error) {
	err = c.changeMTLS(ctx, hsmproto.OpRegisterAnchor, hsmproto.MTLSRequest{Chain: chain, Approval: approval}, &added)
	return added, err
}

// DeregisterAnchor removes a trust anchor.
func (c *Cluster) DeregisterAnchor(ctx context.Context, reference uint64, approval *hsmproto.Approval) error {
	return c.changeMTLS(ctx, hsmproto.OpDeregisterAnchor, hsmproto.MTLSRequest{Reference: reference, Approval: approval}, nil)
}

// SetEnforcement makes all HSMs refuse clients without a trusted certificate, or accept them again.
func (c *Cluster) SetEnforcement(ctx context.Context, enforced bool, approval *hsmproto.Approval) error {
	return c.changeMTLS(ctx, hsmproto.OpSetEnforcement, hsmproto.MTLSRequest{Enforced: enforced, Approval: approval}, nil)
}

func (c *Cluster) changeMTLS(ctx context.Context, op hsmproto.Op, q hsmproto.MTLSRequest, reply any) (err error) {
	for range maxConflicts {
		var now hsmproto.InfoReply
		if err := c.call(ctx, needLogin, hsmproto.OpInfo, hsmproto.Empty{}, &now); err != nil {
			return err
		}
		q.Version = now.Version
		if err = c.callOnce(ctx, needLogin, op, &q, reply); !errors.Is(err, errConflict) {
			break
		}
	}
	return err
}

// checkAdmission asks an HSM that enforces mutual TLS whether it accepts the connection, and closes that otherwise.
func checkAdmission(ctx context.Context, conn *hsmproto.Conn) error {
	err := conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, nil)
	if err == nil || errors.Is(err, errUnavailable) {
		return nil
	}
	conn.Close()
	return err
}

// CertificateRefusal returns why the HSMs have refused the client's certificate, if that is the cause of err.
func CertificateRefusal(err error) (cause string, refused bool) {
	reasons := []reason{{err: err}}
	if e, ok := errors.AsType[*unreachableError](err); ok {
		reasons = e.reasons
	}
	for _, r := range reasons {
		if refusal, ok := errors.AsType[*hsmproto.Error](r.err); ok && refusal.Code == hsmproto.CodeClientCertificate {
			return refusal.Detail, true
		}
	}
	return "", false
}
