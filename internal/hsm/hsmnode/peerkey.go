package hsmnode

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

// A hardware key is in the HSM's directory, so each copy of the directory has it. HSMs therefore also prove their supervisor's peer key, which is
// only in memory (hsmproto.BootConfig.PeerKey). They present a certificate for it from their hardware key, followed by the hardware certificate.
// The address book has the fingerprint that each HSM must prove. An HSM that was started without a peer key presents only its hardware certificate.

// peerKeyName is the TLS server name with which an HSM requests the certificate for the peer key.
const peerKeyName = "peer-key.keyward.internal"

// peerKeyInterval is the time between two comparisons of open connections with the address book.
const peerKeyInterval = time.Second

// peerKey is the supervisor's peer key. It is zero if the supervisor has sent none.
type peerKey struct {
	certificate tls.Certificate
	fingerprint string
}

// certifyPeerKey issues the certificate for a PKCS #8 key, which may be empty.
func certifyPeerKey(der []byte, hardware tls.Certificate) (peerKey, error) {
	if len(der) == 0 {
		return peerKey{}, nil
	}
	key, err := parseKey(der)
	if err != nil {
		return peerKey{}, err
	}
	template := &x509.Certificate{NotBefore: hardware.Leaf.NotBefore, NotAfter: hardware.Leaf.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature}
	template.Subject.CommonName = peerKeyName
	raw, err := x509.CreateCertificate(rand.Reader, template, hardware.Leaf, &key.PublicKey, hardware.PrivateKey)
	if err != nil {
		return peerKey{}, fmt.Errorf("hsmnode: certifying the peer key: %w", err)
	}
	leaf, err := x509.ParseCertificate(raw)
	if err != nil {
		return peerKey{}, fmt.Errorf("hsmnode: certifying the peer key: %w", err)
	}
	return peerKey{tls.Certificate{Certificate: [][]byte{raw, hardware.Leaf.Raw}, PrivateKey: key, Leaf: leaf}, addressbook.Fingerprint(leaf)}, nil
}

// splitChain returns a peer's hardware certificate, and the fingerprint of the peer key that it has proved, if any.
func splitChain(chain []*x509.Certificate) (hardware *x509.Certificate, proved string, err error) {
	switch len(chain) {
	case 1:
		return chain[0], "", nil
	case 2:
		return chain[1], addressbook.Fingerprint(chain[0]), chain[0].CheckSignatureFrom(chain[1])
	default:
		return nil, "", fmt.Errorf("hsmnode: a peer with %d certificates", len(chain))
	}
}

// peerCertificate returns the certificate for a peer that knows peer keys, or for one that does not.
func (n *node) peerCertificate(withPeerKey bool) *tls.Certificate {
	if withPeerKey && n.peerKey.fingerprint != "" {
		return &n.peerKey.certificate
	}
	return &n.hardware
}

// requiredKey returns the fingerprint that a member must prove, or "" if it has no peer key. listed is false if the address book has no current
// entry. The member can then only be one that this HSM's supervisor is starting.
func (n *node) requiredKey(hsmID string) (fingerprint string, listed bool) {
	if n.peerKey.fingerprint == "" {
		return "", false
	}
	entry, err := n.entryOf(hsmproto.Member{HsmID: hsmID})
	if err != nil || entry.Supervisor == "" {
		return n.peerKey.fingerprint, false
	}
	return entry.PeerKey, true
}

var errPeerKey = errors.New("hsmnode: the peer lacks the key of its supervisor")

// followPeerKeys closes the connections of members that have got another peer key, until the HSM ends. So a connection that was opened without
// one does not outlast the upgrade of the member's machine.
func (n *node) followPeerKeys() {
	for delay.Sleep(n.ctx, peerKeyInterval) {
		open := n.links.list() // before the address book is read, so that no connection is newer than it
		for _, m := range n.vault.get().Members {
			required, listed := n.requiredKey(m.HsmID)
			for _, k := range open {
				if listed && k.peer.incarnation == m.IncarnationID && k.peer.key != required {
					_ = k.Close() // after an error the connection is unusable too
				}
			}
		}
	}
}
