package hsmproto

import "crypto/tls"

// Client operations for mutual TLS (CloudHSM User Guide, "Set up mutual TLS between client and AWS CloudHSM").
const (
	OpMTLS             Op = iota + 56 // Empty; the reply is an MTLSReply. It needs no login.
	OpRegisterAnchor                  // MTLSRequest with Chain; the reply is a TrustAnchor
	OpDeregisterAnchor                // MTLSRequest with Reference
	OpSetEnforcement                  // MTLSRequest with Enforced
	// OpRenew gives the certificate of this connection to another one, which keeps its login, session keys and calls. The request is that
	// connection's Binding. It needs no login.
	OpRenew
)

// Binding is a secret that only the two ends of a TLS connection know.
type Binding struct {
	Secret []byte `cbor:"1,keyasint"`
}

// BindingOf returns the Binding of a connection whose handshake is complete (RFC 8446, section 7.5).
func BindingOf(c *tls.Conn) Binding {
	state := c.ConnectionState()
	secret, _ := state.ExportKeyingMaterial("EXPERIMENTAL keyward renewal", nil, 32) // never fails with TLS 1.3
	return Binding{secret}
}

// Binding returns the connection's Binding. The connection must use TLS.
func (c *Conn) Binding() Binding { return BindingOf(c.net.(*tls.Conn)) }

// CodeClientCertificate refuses each request of a connection that lacks a trusted client certificate while mutual TLS is enforced. Detail
// is the cause.
const CodeClientCertificate Code = "CLIENT_CERTIFICATE"

// Limits of trust anchors, as on CloudHSM.
const (
	MaxAnchors     = 2
	MaxAnchorChain = 6980 // bytes of PEM
)

// TrustAnchor is a CA whose client certificates the HSMs accept.
type TrustAnchor struct {
	Reference uint64 `cbor:"1,keyasint"`
	// Chain has DER certificates: the anchor, then its issuers. Only the anchor is trusted.
	Chain [][]byte `cbor:"2,keyasint"`
}

// MTLSReply has a cluster's settings for mutual TLS.
type MTLSReply struct {
	Anchors  []TrustAnchor `cbor:"1,keyasint"` // ordered by reference
	Enforced bool          `cbor:"2,keyasint"`
}

// MTLSRequest changes the settings for mutual TLS.
type MTLSRequest struct {
	// Version is InfoReply.Version. If that has changed, the request is refused with CodeConflict.
	Version   uint64    `cbor:"1,keyasint"`
	Chain     [][]byte  `cbor:"2,keyasint,omitempty"`
	Reference uint64    `cbor:"3,keyasint,omitempty"`
	Enforced  bool      `cbor:"4,keyasint,omitempty"`
	Approval  *Approval `cbor:"5,keyasint,omitempty"`
}
