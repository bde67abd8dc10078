package hsmstate

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// keyQuorum is the quorum of a key.
type keyQuorum struct {
	Values hsmproto.KeyQuorum `cbor:"1,keyasint"`
	// Approvers maps users to the SHA-256 of the public key that they had registered when the key was made or shared with them. A name alone
	// would not do: an admin can set a user's password and register another public key, here or in a clone of the cluster.
	Approvers map[string][]byte `cbor:"2,keyasint"`
}

var (
	errKeyQuorum = refusal(hsmproto.CodeQuorum, "Quorum Failed") // AWS's text
	errNoQuorum  = refusal(hsmproto.CodeQuorum, "The key has no quorum, so it needs no token")
)

const textQuorumValue = "Invalid quorum value provided." // AWS's text

// newQuorum returns the quorum of a new key, or nil if it has none.
func (m *Machine) newQuorum(k *NewKey, owner string) *keyQuorum {
	if k.Quorum == nil {
		return nil
	}
	q := &keyQuorum{Values: *k.Quorum, Approvers: map[string][]byte{}}
	q.admit(m.users[owner])
	for _, name := range k.SharedWith {
		q.admit(m.users[NormalName(name)])
	}
	return q
}

// checkQuorum checks the quorum of a new key whose users exist.
func (k *NewKey) checkQuorum(m *Machine, owner string) *hsmproto.Error {
	q := m.newQuorum(k, owner)
	switch {
	case q == nil:
		return nil
	case q.highest() > 1+len(k.SharedWith) || isPublic(k.Class):
		return refusal(hsmproto.CodeQuorum, textQuorumValue)
	case !q.valid():
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("%s Both values must be 2 to %d", textQuorumValue, hsmproto.MaxQuorum))
	case m.keyApprovers(q, "") < q.highest():
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf(
			"%s %d of the key's users must first register a public key: user change-quorum token-sign register", textQuorumValue, q.highest()))
	}
	return nil
}

// valid reports whether the values are in range. It returns true for a key without a quorum.
func (q *keyQuorum) valid() bool {
	return q == nil || min(q.Values.Manage, q.Values.Use) > 1 && q.highest() <= hsmproto.MaxQuorum
}

func (q *keyQuorum) highest() int { return max(q.Values.Manage, q.Values.Use) }

// admit makes a user with a registered public key an approver.
func (q *keyQuorum) admit(u *user) {
	if len(u.QuorumKey) > 0 {
		sum := sha256.Sum256(u.QuorumKey)
		q.Approvers[u.Name] = sum[:]
	}
}

// accepts reports whether a user is an approver and still has the same public key.
func (q *keyQuorum) accepts(u *user) bool {
	if u == nil || u.Role != hsmproto.RoleCryptoUser {
		return false
	}
	sum := sha256.Sum256(u.QuorumKey)
	return bytes.Equal(q.Approvers[u.Name], sum[:])
}

// keyApprovers counts the users who can approve, except one.
func (m *Machine) keyApprovers(q *keyQuorum, except string) (n int) {
	for name := range q.Approvers {
		if name != except && q.accepts(m.users[name]) {
			n++
		}
	}
	return n
}

// KeyApprovers returns a page of the keys that have a quorum, from the first one after a reference. Clients need no login for it, so it
// reads only the keys of the page.
func (m *Machine) KeyApprovers(after uint64) (page hsmproto.KeyApproversReply) {
	first, found := slices.BinarySearch(m.guarded, after)
	if found {
		first++
	}
	size := 0
	for _, reference := range m.guarded[first:] {
		k := m.keys[reference]
		users := slices.DeleteFunc(slices.Sorted(maps.Keys(k.Quorum.Approvers)), func(name string) bool { return !k.Quorum.accepts(m.users[name]) })
		page.Keys = append(page.Keys, hsmproto.KeyApprovers{Reference: reference, Owner: k.Owner, Quorum: k.Quorum.highest(), Users: users})
		if size += (1 + len(k.Quorum.Approvers)) * userSize; size > strangerBytes {
			break
		}
	}
	return page
}

// checkRemaining returns an error if a key cannot lose the user as an approver.
func (m *Machine) checkRemaining(k *key, u *user) *hsmproto.Error {
	if k.Quorum == nil || !k.Quorum.accepts(u) || m.keyApprovers(k.Quorum, u.Name) >= k.Quorum.highest() {
		return nil
	}
	return refusal(hsmproto.CodeQuorum, fmt.Sprintf(
		"Key 0x%016x needs %d approvers, and would have fewer without %s. Its owner %s must first share it with another user who has registered a public key, or delete it",
		k.Reference, k.Quorum.highest(), u.Name, k.Owner))
}

// checkKeysRemaining is checkRemaining for all keys.
func (m *Machine) checkKeysRemaining(u *user) *hsmproto.Error {
	for _, reference := range m.order {
		if err := m.checkRemaining(m.keys[reference], u); err != nil {
			return err
		}
	}
	return nil
}

// checkArrival returns an error if a key of another cluster, or of a backup, would have too few approvers here.
func (m *Machine) checkArrival(k *key) *hsmproto.Error {
	if k.Quorum == nil || m.keyApprovers(k.Quorum, "") >= k.Quorum.highest() {
		return nil
	}
	return refusal(hsmproto.CodeBadRequest, fmt.Sprintf(
		"The key needs %d approvers. Its users must first register the same public keys on the destination cluster: user change-quorum token-sign register",
		k.Quorum.highest()))
}

// keyDemand returns the approval that one of the two services needs for a key with a quorum.
func keyDemand(k *key, service hsmproto.Service) demand {
	d := demand{service: service, key: k.Reference, approvals: k.Quorum.Values.Manage, approver: k.Quorum.accepts}
	if service == hsmproto.ServiceKeyUsage {
		d.approvals = k.Quorum.Values.Use
	}
	return d
}

func (m *Machine) checkKeyApproval(session string, a *Approval, k *key, service hsmproto.Service) *hsmproto.Error {
	switch {
	case k.Quorum == nil && a == nil:
		return nil
	case k.Quorum == nil:
		return errNoQuorum
	case a == nil:
		return errKeyQuorum
	}
	return m.checkApproval(session, a, keyDemand(k, service))
}

func (c *UseKeys) check(m *Machine) *hsmproto.Error {
	for _, use := range c.Uses {
		k, _, err := m.usable(c.Session, nil, use.Reference)
		if err == nil {
			err = m.checkKeyApproval(c.Session, use.Approval, k, c.Service)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *UseKeys) apply(m *Machine) Result {
	for _, use := range c.Uses {
		m.spend(use.Approval)
	}
	return Result{}
}
