package hsmstate

import (
	"bytes"

	"keyward/internal/hsm/hsmproto"
)

// InsertUser adds a user that Machine.ExportUser has returned in a clone of the cluster, unless the cluster has an equal one. See CreateUser for
// the other members.
type InsertUser struct {
	Session  string    `cbor:"1,keyasint"`
	Record   []byte    `cbor:"2,keyasint"`
	Seen     uint64    `cbor:"3,keyasint,omitempty"`
	Approval *Approval `cbor:"4,keyasint,omitempty"`
}

// record returns the encoding of a user without the members that belong to one cluster.
func (u *user) record() []byte {
	portable := *u
	portable.Created, portable.Version, portable.Failures = 0, 0, nil
	record, _ := encoder.Marshal(&portable) // all its members can be encoded
	return record
}

// ExportUser returns the record of a user for InsertUser. The session must be an admin's. The record must be sealed.
func (m *Machine) ExportUser(session, name string, role hsmproto.Role) ([]byte, error) {
	if err := m.authorize(session, hsmproto.RoleAdmin); err != nil {
		return nil, err
	}
	switch u := m.findUser(name, role); {
	case u == nil:
		return nil, refusal(hsmproto.CodeUserNotFound, "User does not exist")
	case !mayLogIn(role):
		return nil, refusal(hsmproto.CodePermission, "")
	case len(u.locks()) > 0: // the copy would allow more guesses
		return nil, refusal(hsmproto.CodeLocked, "")
	default:
		return u.record(), nil
	}
}

func parseUser(record []byte) (*user, *hsmproto.Error) {
	u := new(user)
	if err := decoder.Unmarshal(record, u); err != nil || u.Name != NormalName(u.Name) {
		return nil, refusal(hsmproto.CodeBadRequest, "the record of the user cannot be read")
	}
	return u, nil
}

func (c *InsertUser) check(m *Machine) *hsmproto.Error {
	if err := m.authorize(c.Session, hsmproto.RoleAdmin); err != nil {
		return err
	}
	u, err := parseUser(c.Record)
	if err != nil {
		return err
	}
	if existing := m.users[u.Name]; existing != nil {
		if !bytes.Equal(existing.record(), c.Record) || len(existing.locks()) > 0 {
			return refusal(hsmproto.CodeUserExists, "User already exists")
		}
		return m.checkApproval(c.Session, c.Approval, m.userDemand(u.Role))
	}
	if err := m.checkQuorumKey(&user{Name: u.Name, Role: u.Role}, u.QuorumKey); err != nil {
		return err
	}
	return (&CreateUser{Session: c.Session, User: u.Name, Role: u.Role, Seen: c.Seen, Approval: c.Approval}).check(m)
}

func (c *InsertUser) apply(m *Machine) Result {
	u, _ := parseUser(c.Record) // checked already
	m.spend(c.Approval)
	if m.users[u.Name] == nil {
		added := m.addUser(u.Name, u.Role, u.Password)
		added.QuorumKey, added.MFAKey = u.QuorumKey, u.MFAKey
	}
	return userResult(m.users[u.Name])
}
