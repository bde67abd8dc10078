package hsmstate

import (
	"bytes"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// Approval is the part of a command that spends a token. The command's check calls checkApproval, and its apply calls spend. So a token is spent
// exactly when its change is made.
type Approval struct {
	hsmproto.Approval
	// Now is the time at which an HSM received the request, in seconds since 1970.
	Now int64 `cbor:"16,keyasint"`
}

// demand describes the approval that a command needs.
type demand struct {
	service   hsmproto.Service
	key       uint64 // for the services of keys
	approvals int    // up to 1, the requester can act alone
	approver  func(*user) bool
}

// textNoApproval is CloudHSM's message, also for a token that was spent.
const textNoApproval = "Quorum approval is required for this operation"

// checkApproval returns a refusal unless an approval meets a demand. An approval that is not needed must be valid nevertheless.
func (m *Machine) checkApproval(session string, a *Approval, d demand) *hsmproto.Error {
	if a == nil {
		if d.approvals > 1 {
			return refusal(hsmproto.CodeQuorum, textNoApproval)
		}
		return nil
	}
	s, err := m.session(session)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(m.tokens, a.isFor)
	if i < 0 {
		return refusal(hsmproto.CodeQuorum, textNoApproval)
	}
	switch t := m.tokens[i]; {
	case !t.belongsTo(s):
		return refusal(hsmproto.CodeQuorum, "The token belongs to another user or login. Use it where it was generated.")
	case t.expired(a.Now):
		return refusal(hsmproto.CodeQuorum, "The token has expired. Generate a new one.")
	case t.Service != d.service:
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("The token is for the service %s, but this operation needs one for %s", t.Service, d.service))
	case t.Key != d.key:
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("The token is for the key 0x%016x, but this operation needs one for 0x%016x", t.Key, d.key))
	}
	return m.checkSignatures(a, d)
}

func (a *Approval) isFor(t *token) bool { return bytes.Equal(t.Digest, a.Token) }

func (m *Machine) checkSignatures(a *Approval, d demand) *hsmproto.Error {
	if len(a.Signatures) > maxSignatures {
		return refusal(hsmproto.CodeBadRequest, fmt.Sprintf("A token has at most %d signatures", maxSignatures))
	}
	for i, s := range a.Signatures {
		if u := m.findUser(s.User, s.Role); u == nil || !d.approver(u) || !signedBy(u.QuorumKey, a.Token, s.Value) {
			return refusal(hsmproto.CodeQuorum, fmt.Sprintf("Invalid username-signature pair for quorum authorization: signature %d is not "+
				"from the registered key of a user who can approve this operation", i+1))
		}
	}
	switch n := len(a.approvers()); {
	case d.approvals <= 1 || n >= d.approvals:
		return nil
	case n == 0:
		return refusal(hsmproto.CodeQuorum, "No token signatures provided")
	default:
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("Too few quorum approvals: currently %d approvals, but %d approvals required", n, d.approvals))
	}
}

// approvers returns the users who have signed, each once.
func (a *Approval) approvers() (users []hsmproto.UserReply) {
	for _, s := range a.Signatures {
		if u := (hsmproto.UserReply{User: NormalName(s.User), Role: s.Role}); !slices.Contains(users, u) {
			users = append(users, u)
		}
	}
	return users
}

// spend deletes the token of an approval that checkApproval has accepted.
func (m *Machine) spend(a *Approval) {
	if a != nil {
		m.tokens = slices.DeleteFunc(m.tokens, a.isFor)
		m.approvers = append(m.approvers, a.approvers()...)
	}
}
