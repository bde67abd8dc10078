package hsmnode

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

func (g *group) mtls() hsmproto.MTLSReply {
	if s := g.state.mtls.Load(); s != nil {
		return *s
	}
	return hsmproto.MTLSReply{}
}

func (c *client) mtlsChange(q *hsmproto.MTLSRequest) hsmstate.MTLSChange {
	return hsmstate.MTLSChange{Session: c.id(), Seen: q.Version, Approval: stamp(q.Approval)}
}

func (c *client) registerAnchor(ctx context.Context, q *hsmproto.MTLSRequest) (any, error) {
	if err := c.loggedIn(); err != nil {
		return nil, err
	}
	size := 0
	for _, der := range q.Chain {
		size += len(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	if size > hsmproto.MaxAnchorChain {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "Oversized Certificate: Certificate is too long"}
	}
	if err := checkAnchor(q.Chain, time.Now()); err != nil {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: fmt.Sprintf("Invalid Certificate: The trust anchor cannot be used: %v.", err)}
	}
	result, err := c.propose(ctx, &hsmstate.RegisterAnchor{MTLSChange: c.mtlsChange(q), Chain: q.Chain})
	return hsmproto.TrustAnchor{Reference: result.Anchor, Chain: q.Chain}, err
}

func (c *client) deregisterAnchor(ctx context.Context, q *hsmproto.MTLSRequest) (any, error) {
	own, err := c.ownAnchors()
	if err == nil {
		_, err = c.propose(ctx, &hsmstate.DeregisterAnchor{MTLSChange: c.mtlsChange(q), Reference: q.Reference, Client: own})
	}
	return hsmproto.Empty{}, err
}

func (c *client) setEnforcement(ctx context.Context, q *hsmproto.MTLSRequest) (any, error) {
	own, err := c.ownAnchors()
	if err != nil {
		return nil, err
	}
	_, err = c.propose(ctx, &hsmstate.SetEnforcement{MTLSChange: c.mtlsChange(q), Enforced: q.Enforced, Client: own})
	return hsmproto.Empty{}, err
}

var enforcementOpcodes = map[bool]hsmproto.AuditOpcode{true: hsmproto.AuditEnforceMTLS, false: hsmproto.AuditRelaxMTLS}

// aboutAdmin returns the record of a command that was applied, with the admin who sent it.
func aboutAdmin(m *hsmstate.Machine, opcode hsmproto.AuditOpcode, session string) hsmproto.AuditRecord {
	s, _ := m.Session(session) // the command needed it
	return aboutUser(opcode, session, s.User, s.Role)
}

// ownAnchors returns the references of the anchors that accept a connection with a login.
func (c *client) ownAnchors() ([]uint64, error) {
	if err := c.loggedIn(); err != nil {
		return nil, err
	}
	accepted, _ := verifyClient(c.currentChain(), c.node.group.Load().mtls().Anchors, time.Now()) // after an error there are none
	return accepted.anchors, nil
}

// checkAnchor checks the DER chain of a new trust anchor.
func checkAnchor(ders [][]byte, now time.Time) error {
	chain, err := x509.ParseCertificates(bytes.Join(ders, nil))
	if err != nil || len(chain) == 0 || !bytes.Equal(chain[0].Raw, ders[0]) {
		return errors.New("it is not a list of X.509 certificates")
	}
	for i, issuer := range chain[1:] {
		if chain[i].CheckSignatureFrom(issuer) != nil {
			return errors.New("each certificate of its chain must be signed by the next")
		}
	}
	switch anchor := chain[0]; {
	case anchor.Version >= 3 && !anchor.IsCA, anchor.KeyUsage != 0 && anchor.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("it is not the certificate of a CA")
	case !isAnchorKey(anchor.PublicKey):
		return errors.New("its key must be RSA with 2048, 3072 or 4096 bits, or EC on P-256, P-384 or P-521")
	case !validAt(anchor, now):
		return fmt.Errorf("it is valid only from %s to %s", anchor.NotBefore.Format(time.RFC3339), anchor.NotAfter.Format(time.RFC3339))
	}
	return nil
}

func isAnchorKey(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return slices.Contains([]int{2048, 3072, 4096}, key.N.BitLen())
	case *ecdsa.PublicKey:
		return key.Params().BitSize >= 256
	}
	return false
}

func validAt(c *x509.Certificate, now time.Time) bool {
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// acceptance is the result of verifyClient.
type acceptance struct {
	anchors []uint64  // references of the anchors that accept the client
	until   time.Time // the chain must be verified again then
}

// verifyClient verifies the chain that a client has presented. Once all anchors have expired, a renewed certificate for an anchor's key
// is accepted as that anchor. Otherwise no admin could connect to register it.
func verifyClient(chain []*x509.Certificate, anchors []hsmproto.TrustAnchor, now time.Time) (acceptance, error) {
	if len(chain) == 0 {
		return acceptance{}, errors.New("the client has no certificate")
	}
	roots := parseAnchors(anchors)
	allExpired := !slices.ContainsFunc(roots, func(r anchorCertificate) bool { return !now.After(r.NotAfter) })
	var a acceptance
	reason := errors.New("no trust anchor has signed the client's certificate")
	for _, root := range roots {
		if allExpired {
			root.Certificate = renewal(root.Certificate, chain[1:], now)
		}
		path, err := verifyUnder(root.Certificate, chain, now)
		if err != nil {
			if !errors.As(err, new(x509.UnknownAuthorityError)) {
				reason = err
			}
			continue
		}
		a.anchors = append(a.anchors, root.reference)
		a.until = slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	}
	if len(a.anchors) == 0 {
		return a, reason
	}
	return a, nil
}

type anchorCertificate struct {
	*x509.Certificate
	reference uint64
}

func parseAnchors(anchors []hsmproto.TrustAnchor) (parsed []anchorCertificate) {
	for _, a := range anchors {
		if c, err := x509.ParseCertificate(a.Chain[0]); err == nil { // checkAnchor has parsed it before
			parsed = append(parsed, anchorCertificate{c, a.Reference})
		}
	}
	return parsed
}

// renewal returns a valid certificate that the anchor's key has signed for itself, or else the anchor.
func renewal(anchor *x509.Certificate, candidates []*x509.Certificate, now time.Time) *x509.Certificate {
	for _, c := range candidates {
		if bytes.Equal(c.RawSubjectPublicKeyInfo, anchor.RawSubjectPublicKeyInfo) && validAt(c, now) && c.CheckSignatureFrom(anchor) == nil {
			return c
		}
	}
	return anchor
}

// verifyUnder returns the path from the first certificate of a chain to root.
func verifyUnder(root *x509.Certificate, chain []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	options.Roots.AddCert(root)
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(options)
	if err != nil {
		return nil, err
	}
	return paths[0], nil
}
