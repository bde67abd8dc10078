package hsmstate

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"keyward/internal/hsm/hsmproto"
)

const (
	// maxKeyTokens is CloudHSM's limit for all tokens. Those of admins do not count here, so that crypto users cannot use up their space.
	maxKeyTokens  = 1024
	maxSignatures = 64 // of an approval; each costs every HSM a verification
)

// token is the permission to ask for one approval. As on CloudHSM, it ends with the login of its requester. A lasting token, which is
// for single commands, ends with the requester's password instead.
//
// All tokens also end when an HSM starts, which is before that HSM accepts a login. So a token that was spent does not return with an older copy
// of the state, such as a directory that was put back.
type token struct {
	Digest  []byte           `cbor:"1,keyasint"`
	User    string           `cbor:"2,keyasint"`
	Client  []byte           `cbor:"3,keyasint"` // empty in a lasting token
	Service hsmproto.Service `cbor:"4,keyasint"`
	Key     uint64           `cbor:"5,keyasint,omitempty"`
	Expires int64            `cbor:"6,keyasint"` // seconds since 1970
}

func (t *token) expired(now int64) bool { return now >= t.Expires }

func (t *token) lasting() bool { return len(t.Client) == 0 }

func (t *token) belongsTo(s *Session) bool {
	return t.User == s.User && (t.lasting() || bytes.Equal(t.Client, s.Client))
}

func (m *Machine) endLastingTokens(user string) {
	m.tokens = slices.DeleteFunc(m.tokens, func(t *token) bool { return t.lasting() && t.User == user })
}

// endOrphanedTokens deletes the tokens whose logins have ended.
func (m *Machine) endOrphanedTokens() {
	m.tokens = slices.DeleteFunc(m.tokens, func(t *token) bool {
		for _, s := range m.sessions {
			if t.belongsTo(s) {
				return false
			}
		}
		return !t.lasting()
	})
}

// GenerateToken generates a token as in hsmproto.GenerateTokenRequest.
type GenerateToken struct {
	Session string           `cbor:"1,keyasint"`
	Service hsmproto.Service `cbor:"2,keyasint"`
	Key     uint64           `cbor:"3,keyasint,omitempty"`
	Cluster string           `cbor:"4,keyasint"` // its id, for approvers to read
	Nonce   []byte           `cbor:"5,keyasint"`
	Now     int64            `cbor:"6,keyasint"` // as in Approval
	Lasting bool             `cbor:"7,keyasint,omitempty"`
}

func (c *GenerateToken) check(m *Machine) *hsmproto.Error {
	s, err := m.session(c.Session)
	switch {
	case err != nil:
		return err
	case c.Service.ForKeys():
		if m.keyTokens(c.Now) >= maxKeyTokens {
			return refusal(hsmproto.CodeQuorum, fmt.Sprintf("The cluster has %d tokens. Delete some: quorum token-sign delete --scope user", maxKeyTokens))
		}
		return m.checkKeyToken(s, c.Key)
	case !c.Service.ForAdmins() || c.Key != 0:
		return refusal(hsmproto.CodeBadRequest, "the service is unknown, or has no keys")
	case s.Role != hsmproto.RoleAdmin:
		return refusal(hsmproto.CodePermission, "")
	case c.Service == hsmproto.ServiceQuorum && m.quorum.highest() == 1:
		return refusal(hsmproto.CodeQuorum, "The service quorum needs no token while all quorum values are 1")
	}
	return nil
}

// checkKeyToken returns a refusal unless a session may have a token for a key.
func (m *Machine) checkKeyToken(s *Session, reference uint64) *hsmproto.Error {
	if s.Role != hsmproto.RoleCryptoUser {
		return refusal(hsmproto.CodePermission, "")
	}
	switch k := m.keys[reference]; {
	case k == nil || !k.visibleTo(s.User):
		return refusal(hsmproto.CodeKeyNotFound, "")
	case k.Quorum == nil:
		return errNoQuorum
	}
	return nil
}

func (m *Machine) keyTokens(now int64) (n int) {
	for _, t := range m.tokens {
		if !t.expired(now) && t.Service.ForKeys() {
			n++
		}
	}
	return n
}

func (c *GenerateToken) apply(m *Machine) Result {
	s := m.sessions[c.Session]
	t := &token{User: s.User, Client: s.Client, Service: c.Service, Key: c.Key, Expires: c.Now + int64(m.quorum.timeouts().Generated)}
	if c.Lasting {
		t.Client = nil
	}
	data := fmt.Appendf(nil, "keyward quorum token\ncluster: %s\nservice: %s\nrequester: %s\n", c.Cluster, t.Service, t.User)
	if t.Key != 0 {
		data = fmt.Appendf(data, "key: 0x%016x\n", t.Key)
	}
	data = fmt.Appendf(data, "expires: %s\nnonce: %x\n", time.Unix(t.Expires, 0).UTC().Format(time.RFC3339), c.Nonce)
	result := m.sessionResult(c.Session)
	result.Token = &hsmproto.TokenReply{Data: data}
	t.Digest = result.Token.Digest()
	m.tokens = slices.DeleteFunc(m.tokens, func(old *token) bool {
		return old.expired(c.Now) || t.Service.ForAdmins() && old.Service == t.Service && old.User == t.User
	})
	m.tokens = append(m.tokens, t)
	return result
}

// Tokens returns the tokens that are active at a time. It needs a login.
func (m *Machine) Tokens(session string, now int64) ([]hsmproto.Token, *hsmproto.Error) {
	if _, err := m.session(session); err != nil {
		return nil, err
	}
	var list []hsmproto.Token
	for _, t := range m.tokens {
		if t.expired(now) {
			continue
		}
		listed := hsmproto.Token{User: t.User, Service: t.Service, Key: t.Key, Seconds: int(t.Expires - now)}
		if t.Service.ForAdmins() {
			listed.Approvals = m.quorum.value(t.Service)
		}
		if listed.Approvals == 1 && t.Service != hsmproto.ServiceCluster { // only commands that need another service's value need this token
			listed.Approvals = m.quorum.highest()
		}
		list = append(list, listed)
	}
	return list, nil
}

// DeleteTokens deletes the tokens of the session's user or, for an admin, all tokens.
type DeleteTokens struct {
	Session string `cbor:"1,keyasint"`
	All     bool   `cbor:"2,keyasint,omitempty"`
}

func (c *DeleteTokens) check(m *Machine) *hsmproto.Error {
	if c.All {
		return m.authorize(c.Session, hsmproto.RoleAdmin)
	}
	_, err := m.session(c.Session)
	return err
}

func (c *DeleteTokens) apply(m *Machine) Result {
	user := m.sessions[c.Session].User
	m.tokens = slices.DeleteFunc(m.tokens, func(t *token) bool { return c.All || t.User == user })
	return m.sessionResult(c.Session)
}
