package hsmnode

import (
	"context"
	"encoding/hex"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const (
	sessionIDSize = 16 // bytes
	// staleRetries is the maximum number of attempts if the password changes during a login.
	staleRetries = 3
	maxPassword  = 1024 // maximum bytes of a password, user name or role in a login
)

// errOldPassword refuses a login that names an earlier version of the password. The password is not checked, so the login is no guess, and
// is neither counted nor recorded.
var errOldPassword = &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials, Detail: "the password has changed"}

// login opens the connection's session. A wrong password is recorded before the client gets the reply.
func (c *client) login(ctx context.Context, q *hsmproto.LoginRequest) (any, error) {
	defer clear(q.Password)
	if len(q.Client) != hsmstate.ClientSize || max(len(q.Password), len(q.User), len(q.Role), len(q.Instance)) > maxPassword {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "a login names a client of 32 bytes"}
	}
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.node.sessions.wait(ctx); err != nil {
		return nil, err
	}
	proof, err := c.spendChallenge(q.Signature)
	if err != nil {
		return nil, err
	}
	if _, err := c.passwordFor(c.newSession(q), proof); err != nil {
		return nil, err
	}
	defer c.visitor.work()()
	leave, err := c.node.hasher.lockUser(ctx, hsmstate.NormalName(q.User))
	if err != nil {
		return nil, err
	}
	defer leave()
	for range staleRetries {
		reply, err := c.attempt(ctx, q, proof)
		if !hsmproto.IsCode(err, hsmstate.CodeStale) {
			return reply, err
		}
	}
	return nil, unavailable("the password is being changed")
}

func (c *client) newSession(q *hsmproto.LoginRequest) *hsmstate.OpenSession {
	return &hsmstate.OpenSession{Session: hsmstate.Session{
		ID: hex.EncodeToString(random(sessionIDSize)), IncarnationID: c.node.config.IncarnationID, User: q.User, Role: q.Role,
		Client: q.Client, Exclusive: q.Exclusive, Instance: q.Instance,
	}, Replaces: c.id(), Hsm: c.node.config.HsmID}
}

// passwordFor returns the hash to verify a login, or the reason why the login fails with any password. For unknown
// users no hash is computed, to save time for others. That reveals nothing new, because listing the users needs no
// login.
func (c *client) passwordFor(open *hsmstate.OpenSession, proof hsmstate.Proof) (hsmstate.PasswordHash, error) {
	var record hsmstate.PasswordHash
	var refusal *hsmproto.Error
	c.node.group.Load().state.read(func(m *hsmstate.Machine) {
		if refusal = m.CheckLogin(open); refusal == nil {
			refusal = m.CheckMFA(open.User, proof)
			record, open.PasswordVersion, _ = m.Password(open.User, open.Role)
		}
	})
	if refusal != nil {
		return record, refusal
	}
	return record, nil
}

// attempt verifies the password against its current hash.
func (c *client) attempt(ctx context.Context, q *hsmproto.LoginRequest, proof hsmstate.Proof) (any, error) {
	n, open := c.node, c.newSession(q)
	record, err := c.passwordFor(open, proof)
	if err != nil {
		return nil, err
	}
	if q.PasswordVersion != 0 && q.PasswordVersion != open.PasswordVersion {
		return nil, errOldPassword
	}
	if q.KeepLastAttempt && c.isLastAttempt(open) {
		return nil, &hsmproto.Error{Code: hsmproto.CodeLastAttempt}
	}
	right, err := n.hasher.verify(ctx, q.Password, record)
	if err != nil {
		return nil, err
	}
	// Use the node's context from here on: the client must not be able to cancel the count of a wrong password by closing
	// the connection.
	if !right {
		return nil, c.countFailure(n.ctx, open)
	}
	return c.openSession(n.ctx, open, len(q.Instance) > 0)
}

// isLastAttempt requires the user's lock, so that no concurrent login can outdate the result.
func (c *client) isLastAttempt(open *hsmstate.OpenSession) (last bool) {
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { last = m.IsLastAttempt(open) })
	return last
}

func (c *client) countFailure(ctx context.Context, open *hsmstate.OpenSession) error {
	_, err := c.propose(ctx, &hsmstate.LoginFailed{
		User: open.User, IncarnationID: open.IncarnationID, PasswordVersion: open.PasswordVersion, Hsm: open.Hsm,
	})
	if err != nil {
		return err
	}
	return &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials}
}

func (c *client) openSession(ctx context.Context, open *hsmstate.OpenSession, wantVersion bool) (any, error) {
	if !c.visitor.admit() {
		return nil, &hsmproto.Error{Code: hsmproto.CodeNoSession, Detail: "too many clients are logged in"}
	}
	sessions := c.node.sessions
	sessions.begin(open.ID)
	result, err := c.propose(ctx, open)
	if err != nil {
		sessions.end(open.ID) // if the session is opened later after all, it is closed again
		if !c.authenticated() {
			c.visitor.dismiss()
		}
		return nil, err
	}
	if old := c.session.Swap(&open.ID); old != nil {
		sessions.end(*old)
	}
	reply := hsmproto.LoginReply{User: result.User.User, Role: result.User.Role}
	if wantVersion {
		reply.PasswordVersion = open.PasswordVersion
	}
	return reply, nil
}

// logout ends the session on all HSMs before it replies.
func (c *client) logout(ctx context.Context, q *hsmproto.LogoutRequest) (any, error) {
	if len(q.Client) > 0 {
		return c.endClient(ctx, q.Client)
	}
	c.change.Lock()
	defer c.change.Unlock()
	id := c.session.Load()
	if id == nil {
		return nil, &hsmproto.Error{Code: hsmproto.CodeNotLoggedIn, Detail: "User is not logged in"}
	}
	c.node.audit.markLogout(*id)
	c.session.Store(nil)
	c.node.sessions.end(*id)
	c.visitor.dismiss()
	_, err := c.propose(ctx, &hsmstate.CloseSession{Session: *id})
	return hsmproto.Empty{}, err
}

// endClient ends the sessions of a client on all HSMs. Strangers, who do not know any client, cause no work for the cluster.
func (c *client) endClient(ctx context.Context, id []byte) (any, error) {
	known := false
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { known = len(m.SessionsOfClient(id)) > 0 })
	if !known {
		return hsmproto.Empty{}, nil
	}
	_, err := c.propose(ctx, &hsmstate.CloseSession{Client: id})
	return hsmproto.Empty{}, err
}
