package hsmstate

import (
	"cmp"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

const maxTimeout = 24 * 60 * 60 // seconds

// quorum holds the settings of quorum authentication. Zero stands for a member's default, so that a cluster with the defaults stores nothing.
type quorum struct {
	User     int               `cbor:"1,keyasint,omitempty"`
	Quorum   int               `cbor:"2,keyasint,omitempty"`
	Cluster  int               `cbor:"3,keyasint,omitempty"`
	Timeouts hsmproto.Timeouts `cbor:"4,keyasint,omitzero"`
}

// member returns the member with the value of one of the admins' services.
func (q *quorum) member(service hsmproto.Service) *int {
	switch service {
	case hsmproto.ServiceUser:
		return &q.User
	case hsmproto.ServiceQuorum:
		return &q.Quorum
	default:
		return &q.Cluster
	}
}

func (q *quorum) value(service hsmproto.Service) int { return max(*q.member(service), 1) }

func (q *quorum) highest() int { return max(q.User, q.Quorum, q.Cluster, 1) }

func (q *quorum) timeouts() hsmproto.Timeouts {
	return hsmproto.Timeouts{
		Generated: cmp.Or(q.Timeouts.Generated, hsmproto.DefaultTimeout), Approved: cmp.Or(q.Timeouts.Approved, hsmproto.DefaultTimeout),
	}
}

// Quorum returns the settings of quorum authentication.
func (m *Machine) Quorum() hsmproto.QuorumReply {
	reply := hsmproto.NoQuorum()
	for service := range reply.Values {
		reply.Values[service] = m.quorum.value(service)
	}
	reply.Timeouts = m.quorum.timeouts()
	for _, u := range m.users {
		if len(u.QuorumKey) > 0 {
			reply.Registered = append(reply.Registered, u.Name)
		}
		if len(u.MFAKey) > 0 {
			reply.MFA = append(reply.MFA, u.Name)
		}
	}
	slices.Sort(reply.Registered)
	slices.Sort(reply.MFA)
	return reply
}

// adminDemand returns the approval that the commands of one of the admins' services need.
func (m *Machine) adminDemand(service hsmproto.Service) demand {
	return demand{service: service, approvals: m.quorum.value(service), approver: isApprovingAdmin}
}

// userDemand returns the approval that is needed to create, change or delete a user with this role. Admins approve all three services, so a change
// of admins needs the highest value: otherwise fewer admins could create the missing approvers.
func (m *Machine) userDemand(role hsmproto.Role) demand {
	d := m.adminDemand(hsmproto.ServiceUser)
	if role == hsmproto.RoleAdmin {
		d.approvals = m.quorum.highest()
	}
	return d
}

// SetQuorum sets the value of one of the admins' services. Session must be an admin's.
type SetQuorum struct {
	Session  string           `cbor:"1,keyasint"`
	Service  hsmproto.Service `cbor:"2,keyasint"`
	Value    int              `cbor:"3,keyasint"`
	Approval *Approval        `cbor:"4,keyasint,omitempty"`
}

func (c *SetQuorum) check(m *Machine) *hsmproto.Error {
	if err := m.authorize(c.Session, hsmproto.RoleAdmin); err != nil {
		return err
	}
	switch approvers := m.approvingAdmins(); {
	case !c.Service.ForAdmins():
		return refusal(hsmproto.CodeBadRequest, "Only the services user, quorum and cluster have a quorum value")
	case c.Value < 1 || c.Value > hsmproto.MaxQuorum:
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("Invalid quorum value provided. It must be 1 to %d.", hsmproto.MaxQuorum))
	case c.Value > 1 && c.Value > approvers:
		return refusal(hsmproto.CodeQuorum, fmt.Sprintf("Invalid quorum value provided. It exceeds the number of admins with a registered key, "+
			"which is %d. Admins register with: user change-quorum token-sign register", approvers))
	}
	d := m.adminDemand(hsmproto.ServiceQuorum)
	d.approvals = max(d.approvals, m.quorum.value(c.Service)) // or fewer admins could lower the value and then act
	// A new highest value binds all changes of admins. Whoever could set it alone could make their own approval necessary for good.
	if highest := m.quorum.highest(); c.Value > highest {
		d.approvals = highest
	}
	return m.checkApproval(c.Session, c.Approval, d)
}

func (c *SetQuorum) apply(m *Machine) Result {
	m.spend(c.Approval)
	*m.quorum.member(c.Service) = unlessDefault(c.Value, 1)
	return m.sessionResult(c.Session)
}

// SetTimeouts sets the lifetimes of later tokens. Session must be an admin's.
type SetTimeouts struct {
	Session  string            `cbor:"1,keyasint"`
	Timeouts hsmproto.Timeouts `cbor:"2,keyasint"`
}

func (c *SetTimeouts) check(m *Machine) *hsmproto.Error {
	if err := m.authorize(c.Session, hsmproto.RoleAdmin); err != nil {
		return err
	}
	if t := c.Timeouts; min(t.Generated, t.Approved) < 0 || max(t.Generated, t.Approved) > maxTimeout || t == (hsmproto.Timeouts{}) {
		return refusal(hsmproto.CodeBadRequest, fmt.Sprintf("A timeout must be 1 to %d seconds", maxTimeout))
	}
	return nil
}

func (c *SetTimeouts) apply(m *Machine) Result {
	t := &m.quorum.Timeouts
	t.Generated = unlessDefault(cmp.Or(c.Timeouts.Generated, t.Generated), hsmproto.DefaultTimeout)
	t.Approved = unlessDefault(cmp.Or(c.Timeouts.Approved, t.Approved), hsmproto.DefaultTimeout)
	return m.sessionResult(c.Session)
}

func unlessDefault(value, standard int) int {
	if value == standard {
		return 0
	}
	return value
}

// sessionResult returns the user of an open session.
func (m *Machine) sessionResult(session string) Result {
	return userResult(m.users[m.sessions[session].User])
}
