package hsmnode

import (
	"context"
	"crypto/x509"
	"slices"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

// The TLS handshake of the client port accepts any certificate or none, and proves only that the client has its key. Requests are checked
// against the settings instead. So a change applies to open connections as soon as it is acknowledged, and a refused client learns the cause.

const (
	enforceInterval = time.Second     // between two checks of idle connections and of expiry
	refusedLimit    = 5 * time.Second // how long a refused connection stays open, for replies
)

// verdict is the decision about a connection under some settings.
type verdict struct {
	settings *hsmproto.MTLSReply
	until    time.Time // zero if it does not expire
	refusal  error     // final: the connection is closed soon
}

// enforce returns a refusal if mutual TLS is enforced and the connection lacks a trusted certificate.
func (c *client) enforce(g *group) error {
	settings := g.state.mtls.Load()
	if settings == nil || !settings.Enforced {
		return nil
	}
	v := c.verdict.Load()
	if v == nil || v.refusal == nil && v.settings != settings {
		v = c.judge(settings)
		c.verdict.Store(v)
	}
	return v.refusal
}

// renew implements hsmproto.OpRenew. The other connection keeps its verdict until that expires or the settings change.
func (c *client) renew(_ context.Context, q *hsmproto.Binding) (any, error) {
	other, ok := c.node.clients.Load(string(q.Secret))
	if !ok {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "no connection has this binding"}
	}
	other.(*client).renewed.Store(new(c.chain)) // &c.chain would keep c in memory, and each client that has renewed c
	return hsmproto.Empty{}, nil
}

// currentChain returns the chain of the last renewal, or else that of the handshake.
func (c *client) currentChain() []*x509.Certificate {
	if renewed := c.renewed.Load(); renewed != nil {
		return *renewed
	}
	return c.chain
}

func (c *client) judge(settings *hsmproto.MTLSReply) *verdict {
	chain := c.currentChain()
	if len(chain) > 0 {
		c.node.handshakes.acquire() // strangers choose how much work their chains are
		defer c.node.handshakes.release()
		if c.node.isInstallation(chain[0]) {
			return &verdict{settings: settings}
		}
	}
	accepted, err := verifyClient(chain, settings.Anchors, time.Now())
	if err != nil {
		time.AfterFunc(refusedLimit, func() { _ = c.visitor.Close() }) // it may be closed already
		return &verdict{refusal: &hsmproto.Error{Code: hsmproto.CodeClientCertificate, Detail: err.Error()}}
	}
	return &verdict{settings: settings, until: accepted.until}
}

// isInstallation reports whether a certificate has the client key of this HSM's supervisor, or of another node of its installation.
func (n *node) isInstallation(leaf *x509.Certificate) bool {
	key := addressbook.Fingerprint(leaf)
	return key == n.config.ClientKey || slices.Contains(n.clientKeys(), key)
}

// clientKeys returns addressbook.Entry.ClientKeys, or nil if this HSM has no current entry.
func (n *node) clientKeys() []string {
	entry, err := n.entryOf(hsmproto.Member{HsmID: n.config.HsmID})
	if err != nil || entry.Supervisor != n.config.Supervisor {
		return nil
	}
	return entry.ClientKeys
}

// followEnforcement checks connections that send no requests, and those whose certificates expire, until the HSM ends.
func (n *node) followEnforcement() {
	for delay.Sleep(n.ctx, enforceInterval) {
		g := n.group.Load()
		if g == nil || !g.mtls().Enforced {
			continue
		}
		for _, served := range n.clients.Range {
			c := served.(*client)
			if v := c.verdict.Load(); v != nil && !v.until.IsZero() && time.Now().After(v.until) {
				c.verdict.CompareAndSwap(v, nil)
			}
			_ = c.enforce(g) // a refusal closes the connection
		}
	}
}

// requiredCAs returns the anchors to name in the handshake, or nil unless they are enforced.
func (n *node) requiredCAs() *x509.CertPool {
	g := n.group.Load()
	if g == nil || !g.mtls().Enforced {
		return nil
	}
	pool := x509.NewCertPool()
	for _, a := range parseAnchors(g.mtls().Anchors) {
		pool.AddCert(a.Certificate)
	}
	return pool
}
