package hsmstate

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"

	"keyward/internal/hsm/hsmproto"
)

const (
	approverBits     = 2048 // CloudHSM accepts no other size
	approverExponent = 65537
	maxRegistration  = 245 // bytes of RegisterKey.Data, as on CloudHSM
)

// RegisterKey registers the public key with which the session's user approves tokens. See hsmproto.RegisterKeyRequest for its members.
type RegisterKey struct {
	Session   string    `cbor:"1,keyasint"`
	PublicKey []byte    `cbor:"2,keyasint"`
	Data      []byte    `cbor:"3,keyasint"`
	Signature []byte    `cbor:"4,keyasint"`
	Approval  *Approval `cbor:"5,keyasint,omitempty"`
}

func (c *RegisterKey) check(m *Machine) *hsmproto.Error {
	s, err := m.session(c.Session)
	if err != nil {
		return err
	}
	if _, err := ParseApproverKey(c.PublicKey); err != nil {
		return err
	}
	if !bytes.HasPrefix(c.Data, []byte(hsmproto.RegistrationPrefix)) || len(c.Data) > maxRegistration {
		return refusal(hsmproto.CodeQuorum, "The token is not for the service registration")
	}
	if digest := sha256.Sum256(c.Data); !signedBy(c.PublicKey, digest[:], c.Signature) {
		return refusal(hsmproto.CodeQuorum, "InvalidQuorumSignature: the token was not signed with the private key of this public key")
	}
	u := m.users[s.User]
	if err := m.checkQuorumKey(u, c.PublicKey); err != nil {
		return err
	}
	return m.checkApproval(c.Session, c.Approval, m.quorumKeyDemand(u))
}

func (c *RegisterKey) apply(m *Machine) Result {
	m.spend(c.Approval)
	u := m.users[m.sessions[c.Session].User]
	u.QuorumKey = c.PublicKey
	return userResult(u)
}

// ParseApproverKey parses the SubjectPublicKeyInfo of a key for approvals. It accepts only one encoding of a modulus, so equal keys have equal bytes.
func ParseApproverKey(der []byte) (*rsa.PublicKey, *hsmproto.Error) {
	parsed, _ := x509.ParsePKIXPublicKey(der) // nil after an error
	if key, ok := parsed.(*rsa.PublicKey); ok && key.N.BitLen() == approverBits && key.E == approverExponent {
		if canonical, err := x509.MarshalPKIXPublicKey(key); err == nil && bytes.Equal(canonical, der) {
			return key, nil
		}
	}
	return nil, refusal(hsmproto.CodeBadRequest,
		fmt.Sprintf("The public key must be an RSA key with %d bits and the exponent %d", approverBits, approverExponent))
}

// signedBy verifies an approver's signature of a SHA-256 digest.
func signedBy(publicKey, digest, signature []byte) bool {
	key, err := ParseApproverKey(publicKey)
	return err == nil && rsa.VerifyPKCS1v15(key, crypto.SHA256, digest, signature) == nil
}

// checkQuorumKey returns a refusal if a user cannot have this registered key. nil stands for the removal of the key, or of the user.
func (m *Machine) checkQuorumKey(u *user, key []byte) *hsmproto.Error {
	for _, other := range m.users {
		if len(key) > 0 && other != u && bytes.Equal(other.QuorumKey, key) {
			return refusal(hsmproto.CodeQuorum, "Another user has registered this public key. Each approver needs a key pair of their own.")
		}
	}
	if highest := m.quorum.highest(); len(key) == 0 && isApprovingAdmin(u) && highest > 1 && m.approvingAdmins() <= highest {
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf(
			"Fewer than %d admins would have a registered key, so no quorum could be reached. Register another admin or lower the quorum values first.", highest))
	}
	if bytes.Equal(u.QuorumKey, key) {
		return nil
	}
	return m.checkKeysRemaining(u)
}

// quorumKeyDemand returns the approval that is needed to replace or remove a user's registered key. Without it, an approver's password would be
// worth as much as the private key. Keys of the cluster defend themselves: their quorums do not count a replaced key.
func (m *Machine) quorumKeyDemand(u *user) demand {
	if isApprovingAdmin(u) {
		return m.userDemand(u.Role)
	}
	return demand{service: hsmproto.ServiceUser, approver: isApprovingAdmin}
}

func isApprovingAdmin(u *user) bool { return u.Role == hsmproto.RoleAdmin && len(u.QuorumKey) > 0 }

func (m *Machine) approvingAdmins() (n int) {
	for _, u := range m.users {
		if isApprovingAdmin(u) {
			n++
		}
	}
	return n
}
