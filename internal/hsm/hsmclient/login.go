package hsmclient

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// Credentials are the user, role and password for a login. Login copies the password.
type Credentials struct {
	User     string
	Role     hsmproto.Role
	Password secret.Bytes
	// Exclusive keeps other clients from logging in as this user. Key stores log in this way.
	Exclusive bool
	// PasswordVersion is that of an earlier reply, or zero. If the password has changed since, the login fails without being counted.
	PasswordVersion uint64
	// Sign is for a user with MFA. Login calls it once, so the login is not renewed on a new connection.
	Sign Signer
	// KeepLastAttempt is for text that may not be meant as a password, such as redirected input. It is
	// not tried if a failure would lock the user.
	KeepLastAttempt bool
}

// LastAttemptReason explains hsmproto.CodeLastAttempt to an operator.
const LastAttemptReason = "the password from redirected input was not tried, " +
	"because one more failed login would lock the user"

// login is the user that should be logged in on every HSM. Cluster.mu guards it.
type login struct {
	Credentials
	// refused is set when the password is wrong, or when a failed change leaves it unknown. The password is not tried
	// again, because HSMs count wrong passwords and lock the user at the fifth. A login with MFA cannot be tried again either.
	refused error
}

func newLogin(credentials Credentials) *login {
	l := &login{Credentials: credentials}
	l.Password = secret.New(bytes.Clone(credentials.Password.Expose()))
	return l
}

// request returns a login request with a copy of the password. The receiver must wipe it.
func (l *login) request(c *Config) *hsmproto.LoginRequest {
	return &hsmproto.LoginRequest{
		User:      l.User,
		Role:      l.Role,
		Password:  bytes.Clone(l.Password.Expose()),
		Client:    c.Client,
		Exclusive: l.Exclusive, Instance: c.Instance, PasswordVersion: l.PasswordVersion,
	}
}

// is reports whether l is a login of this user.
func (l *login) is(user string, role hsmproto.Role) bool {
	return l != nil && l.Role == role && strings.EqualFold(l.User, user)
}

// acquire locks auth.
func (c *Cluster) acquire(ctx context.Context) (release func(), err error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.life.Done():
		return nil, ErrClosed
	case c.auth <- struct{}{}:
	}
	release = func() { <-c.auth }
	if c.life.Err() != nil {
		release()
		return nil, ErrClosed
	}
	return release, nil
}

// Login replaces the current login. It logs in on every connected HSM, in the order of their addresses. After the first
// refusal it logs out again everywhere. It skips HSMs that have just gone missing or cannot agree with the others, as
// long as one accepts. They and new HSMs are logged in to in the background.
//
// A password that no user can have is not sent, because the HSM would count it as a wrong one.
//
// Refusals: INCORRECT_CREDENTIALS, LOCKED, LAST_ATTEMPT, USER_EXCLUSIVE, USER_LOGGED_IN, NOT_ACTIVATED.
func (c *Cluster) Login(ctx context.Context, credentials Credentials) (hsmproto.LoginReply, error) {
	release, err := c.acquire(ctx)
	if err != nil {
		return hsmproto.LoginReply{}, err
	}
	defer release()
	c.endLogin(ctx)
	if impossible, ok := errors.AsType[*hsmproto.Error](CheckPassword(credentials.Password)); ok {
		return hsmproto.LoginReply{}, &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials, Detail: impossible.Detail}
	}
	links, err := c.awaitLinks(ctx, needConn)
	if err != nil {
		return hsmproto.LoginReply{}, err
	}
	var proof Proof
	if credentials.Sign != nil {
		if links, proof, err = c.challenge(ctx, links, credentials.Sign); err != nil {
			return hsmproto.LoginReply{}, err
		}
	}
	fresh := newLogin(credentials)
	reply, accepted, err := c.logInEverywhere(ctx, links, fresh, proof)
	if err != nil {
		c.logOut(ctx, accepted)
		fresh.Password.Wipe()
		return hsmproto.LoginReply{}, err
	}
	fresh.PasswordVersion = reply.PasswordVersion
	if credentials.Sign != nil {
		fresh.refused = ErrNotLoggedIn
	}
	c.setLogin(fresh, accepted)
	return reply, nil
}

// logInEverywhere also returns the connections that accepted the login if another one refuses it.
func (c *Cluster) logInEverywhere(ctx context.Context, links []*link, l *login, proof Proof) (hsmproto.LoginReply, []*link, error) {
	var (
		reply    hsmproto.LoginReply
		accepted []*link
		reasons  []reason
		last     error
	)
	for i, link := range links {
		request := l.request(&c.cfg)
		if l.Sign != nil {
			request.Signature = proof.Signatures[i]
		}
		request.KeepLastAttempt = l.KeepLastAttempt && len(accepted) == 0 // else it is known to be right
		answer, err := link.logIn(ctx, request)
		switch {
		case err == nil:
			reply, accepted = answer, append(accepted, link)
		case isRefused(err) || ctx.Err() != nil:
			return hsmproto.LoginReply{}, accepted, err
		default:
			last = err
			reasons = append(reasons, reason{link.member.address, err})
		}
	}
	if len(accepted) > 0 {
		return reply, accepted, nil
	}
	if errors.Is(last, errUnavailable) {
		return hsmproto.LoginReply{}, nil, last
	}
	return hsmproto.LoginReply{}, nil, unreachable(reasons)
}

// logIn logs in on one connection and wipes the request. If ctx ends first, it closes the connection, which ends a
// login that may have succeeded.
func (l *link) logIn(ctx context.Context, request *hsmproto.LoginRequest) (hsmproto.LoginReply, error) {
	defer clear(request.Password)
	ctx, cancel := context.WithTimeout(ctx, l.member.cluster.timing.login)
	defer cancel()
	var reply hsmproto.LoginReply
	err := l.conn.Call(ctx, hsmproto.OpLogin, request, &reply)
	if err != nil && ctx.Err() != nil {
		l.conn.Close()
	}
	return reply, err
}

// setLogin makes the connections that accepted the login available to calls.
func (c *Cluster) setLogin(l *login, accepted []*link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLoginLocked(l)
	for _, link := range accepted {
		link.member.loggedIn = link.member.link == link
	}
	c.publishLocked()
}

// setLoginLocked replaces the login and wipes the old password.
func (c *Cluster) setLoginLocked(l *login) {
	if c.login != nil {
		c.login.Password.Wipe()
	}
	c.login = l
	for _, m := range c.members {
		m.loggedIn, m.loginErr = false, nil
		delay.Wake(m.wake)
	}
}

// Logout ends the login on every HSM and forgets the password. Without a login it fails with ErrNotLoggedIn.
func (c *Cluster) Logout(ctx context.Context) error {
	release, err := c.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	if !c.endLogin(ctx) {
		return ErrNotLoggedIn
	}
	return nil
}

// EndSessions ends the sessions of all processes with this client's identity. It needs no login.
func (c *Cluster) EndSessions(ctx context.Context) error {
	return c.call(ctx, needConn, hsmproto.OpLogout, hsmproto.LogoutRequest{Client: c.cfg.Client}, nil)
}

// endLogin ends the current login and reports whether there was one.
func (c *Cluster) endLogin(ctx context.Context) bool {
	c.mu.Lock()
	if c.login == nil {
		c.mu.Unlock()
		return false
	}
	links := c.view.Load().loggedIn.links
	c.setLoginLocked(nil)
	c.publishLocked()
	c.mu.Unlock()
	c.logOut(ctx, links)
	return true
}

// logOut logs out, even after ctx has ended. If an HSM does not confirm that, it closes the connection, which ends the
// login too.
func (c *Cluster) logOut(ctx context.Context, links []*link) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timing.noReply)
	defer cancel()
	for _, l := range links {
		err := l.conn.Call(ctx, hsmproto.OpLogout, hsmproto.Empty{}, nil)
		if err != nil && !errors.Is(err, ErrNotLoggedIn) {
			l.conn.Close()
		}
	}
}

// setPasswordLocked sets the password for later logins and clears an earlier refusal.
func (c *Cluster) setPasswordLocked(password secret.Bytes, version uint64) {
	c.login.PasswordVersion = version
	c.login.Password.Wipe()
	c.login.Password = secret.New(bytes.Clone(password.Expose()))
	c.login.refused = nil
	for _, m := range c.members {
		m.loginErr = nil
		delay.Wake(m.wake)
	}
}

// logInAgain renews the login of a connection if necessary. It reports whether to retry.
func (m *member) logInAgain(ctx context.Context, l *link) bool {
	if request := m.renewalRequest(l); request == nil {
		return false
	} else {
		clear(request.Password)
	}
	release, err := m.cluster.acquire(ctx)
	if err != nil {
		return false
	}
	defer release()
	if err := m.cluster.cfg.MayLogIn(ctx); err != nil {
		return true
	}
	request := m.renewalRequest(l)
	if request == nil {
		return false
	}
	_, err = l.logIn(ctx, request)
	return m.noteLogin(l, err)
}

// renewalRequest returns the request that renews the login on l, or nil if l is logged in or another attempt is
// pointless.
func (m *member) renewalRequest(l *link) *hsmproto.LoginRequest {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	skip := m.cluster.login == nil || m.cluster.login.refused != nil || errors.Is(m.loginErr, errLocked)
	if skip || m.loggedIn || m.link != l {
		return nil
	}
	return m.cluster.login.request(&m.cluster.cfg)
}

// noteLogin records the result of a login in the background and reports whether to retry. A wrong password is wrong on
// every HSM, but a user may be locked on one HSM only.
func (m *member) noteLogin(l *link, err error) (again bool) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if m.link != l || m.cluster.login == nil {
		return false
	}
	news := err != nil && (m.loginErr == nil || m.loginErr.Error() != err.Error())
	m.loginErr, m.loggedIn = err, err == nil
	if errors.Is(err, errIncorrect) {
		m.cluster.login.refused = err
	}
	m.cluster.publishLocked()
	if news {
		m.cluster.cfg.Log.Warn("logging in again on an HSM failed", "address", m.address, "user", m.cluster.login.User, "error", err)
	}
	return err != nil && !errors.Is(err, errLocked) && m.cluster.login.refused == nil
}
