package hsmstate

import (
	"bytes"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// MTLS returns the settings for mutual TLS, or nil if there is no trust anchor. They never change: commands replace them.
func (m *Machine) MTLS() *hsmproto.MTLSReply { return m.mtls }

func (m *Machine) anchors() []hsmproto.TrustAnchor {
	if m.mtls == nil {
		return nil
	}
	return m.mtls.Anchors
}

func (m *Machine) enforced() bool { return m.mtls != nil && m.mtls.Enforced }

func (m *Machine) anchorIndex(reference uint64) int {
	return slices.IndexFunc(m.anchors(), func(a hsmproto.TrustAnchor) bool { return a.Reference == reference })
}

// MTLSChange has the members that all commands for mutual TLS share. Session must be an admin's. Machine.Version explains Seen.
type MTLSChange struct {
	Session  string    `cbor:"1,keyasint"`
	Seen     uint64    `cbor:"2,keyasint"`
	Approval *Approval `cbor:"3,keyasint,omitempty"`
}

// checkWith adds the shared conditions to a command's own refusal, which may be nil.
func (c *MTLSChange) checkWith(m *Machine, own *hsmproto.Error) *hsmproto.Error {
	switch err := m.authorize(c.Session, hsmproto.RoleAdmin); {
	case err != nil:
		return err
	case own != nil:
		return own
	case changedSince(c.Seen, m.version):
		return refusal(hsmproto.CodeConflict, "")
	}
	return m.checkApproval(c.Session, c.Approval, m.adminDemand(hsmproto.ServiceCluster))
}

func (c *MTLSChange) set(m *Machine, anchors []hsmproto.TrustAnchor, enforced bool) {
	m.spend(c.Approval)
	m.version++
	m.mtls = nil
	if len(anchors) > 0 {
		m.mtls = &hsmproto.MTLSReply{Anchors: anchors, Enforced: enforced}
	}
}

// RegisterAnchor adds a trust anchor under the lowest free reference. The HSM has checked the certificates.
type RegisterAnchor struct {
	MTLSChange
	Chain [][]byte `cbor:"4,keyasint"`
}

func (c *RegisterAnchor) check(m *Machine) *hsmproto.Error {
	var own *hsmproto.Error
	switch {
	case len(c.Chain) == 0:
		own = refusal(hsmproto.CodeBadRequest, "Invalid Certificate: There is none.")
	case slices.ContainsFunc(m.anchors(), func(a hsmproto.TrustAnchor) bool { return bytes.Equal(a.Chain[0], c.Chain[0]) }):
		own = refusal(hsmproto.CodeBadRequest, "Invalid Certificate: Trust anchor already exists.")
	case len(m.anchors()) >= hsmproto.MaxAnchors:
		own = refusal(hsmproto.CodeBadRequest, "Maximum number of certificates registered.")
	}
	return c.checkWith(m, own)
}

func (c *RegisterAnchor) apply(m *Machine) Result {
	added := hsmproto.TrustAnchor{Reference: 1, Chain: c.Chain}
	for m.anchorIndex(added.Reference) >= 0 {
		added.Reference++
	}
	c.set(m, slices.Insert(slices.Clone(m.anchors()), int(added.Reference-1), added), m.enforced())
	return Result{Anchor: added.Reference}
}

// DeregisterAnchor removes a trust anchor.
type DeregisterAnchor struct {
	MTLSChange
	Reference uint64 `cbor:"4,keyasint"`
	// Client has the references of the anchors that accept the admin's connection.
	Client []uint64 `cbor:"5,keyasint"`
}

func (c *DeregisterAnchor) check(m *Machine) *hsmproto.Error {
	var own *hsmproto.Error
	remains := func(reference uint64) bool { return reference != c.Reference && m.anchorIndex(reference) >= 0 }
	switch {
	case m.anchorIndex(c.Reference) < 0:
		own = refusal(hsmproto.CodeBadRequest, fmt.Sprintf("No trust anchor has the reference 0x%02x. See: cluster mtls list-trust-anchors", c.Reference))
	case m.enforced() && !slices.ContainsFunc(c.Client, remains):
		own = refusal(hsmproto.CodeBadRequest, "This connection needs the trust anchor, because mTLS is enforced. "+
			"Connect with a certificate of another anchor, or first run: cluster mtls set-enforcement --level none")
	}
	return c.checkWith(m, own)
}

func (c *DeregisterAnchor) apply(m *Machine) Result {
	at := m.anchorIndex(c.Reference)
	c.set(m, slices.Delete(slices.Clone(m.anchors()), at, at+1), m.enforced())
	return Result{}
}

// SetEnforcement makes the HSMs refuse clients without a trusted certificate, or accept them again. Only the user admin may do that.
type SetEnforcement struct {
	MTLSChange
	Enforced bool `cbor:"4,keyasint"`
	// Client has the same meaning as in DeregisterAnchor.
	Client []uint64 `cbor:"5,keyasint"`
}

func (c *SetEnforcement) check(m *Machine) *hsmproto.Error {
	var own *hsmproto.Error
	switch s, err := m.session(c.Session); {
	case err != nil:
		return err
	case s.User != adminName:
		own = refusal(hsmproto.CodeBadRequest, "An Admin must be logged in to set policy on an HSM. Log in as the user admin.")
	case !slices.ContainsFunc(c.Client, func(reference uint64) bool { return m.anchorIndex(reference) >= 0 }):
		own = refusal(hsmproto.CodeBadRequest, "Failed to set the mtls enforcement. Current connection must be mtls to set this enforcement.")
	}
	return c.checkWith(m, own)
}

func (c *SetEnforcement) apply(m *Machine) Result {
	c.set(m, m.anchors(), c.Enforced)
	return Result{}
}

func (m *Machine) loadMTLS(s *hsmproto.MTLSReply) bool {
	m.mtls = s
	var last uint64
	for _, a := range m.anchors() {
		if a.Reference <= last || a.Reference > hsmproto.MaxAnchors || len(a.Chain) == 0 {
			return false
		}
		last = a.Reference
	}
	return s == nil || last > 0
}
