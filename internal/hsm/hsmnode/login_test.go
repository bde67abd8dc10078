package hsmnode

import (
	"context"
	"net"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/wait"
)

// waitingLogin returns a connection on which a login as alice is waiting for a slot. No slot ever becomes free.
func waitingLogin(t *testing.T) (*hsmproto.Conn, *node) {
	t.Helper()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	c, g := loggedInClient(t, keys)
	g.arrived.Store(true)
	alice := &hsmstate.CreateUser{
		Session: "admin", User: "alice", Role: hsmproto.RoleCryptoUser, Password: hsmstate.PasswordHash{Algorithm: hashAlgorithm},
	}
	g.state.Apply(entry(t, keys, 9, alice))
	n := c.node
	n.ctx, n.hasher, n.sessions, n.vault = t.Context(), newHasher(), newSessions(n), &vault{current: new(device)}
	close(n.sessions.started)
	for range cap(n.hasher.slots) {
		n.hasher.slots <- struct{}{}
	}
	near, far := net.Pipe()
	visitor := newPort(1).enter(far)
	visitor.unread = 1 << 20
	go n.serve(visitor, &client{node: n, visitor: visitor})
	conn := hsmproto.NewConn(near)
	t.Cleanup(conn.Close)
	go func() { _ = conn.Call(t.Context(), hsmproto.OpLogin, loginAs("alice"), nil) }() // fails at the end of the test
	awaitTaken(t, n, "alice")
	return conn, n
}

func loginAs(name string) hsmproto.LoginRequest {
	return hsmproto.LoginRequest{
		User: name, Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword), Client: random(32),
	}
}

// awaitTaken waits until a login of the user is being verified.
func awaitTaken(t *testing.T, n *node, user string) {
	t.Helper()
	wait.Within(t, maxWait, "the login to begin", func() bool {
		room, ok := n.hasher.users.Load(user)
		return ok && len(room.(chan struct{})) == 1
	})
}

// TestLoginsEndWithTheirConnection checks that a waiting login ends with its connection, so that it does not block
// other logins of the user.
func TestLoginsEndWithTheirConnection(t *testing.T) {
	t.Parallel()
	conn, n := waitingLogin(t)
	conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), hashWait/2) // a login whose connection stays open waits for hashWait
	defer cancel()
	leave, err := n.hasher.lockUser(ctx, "alice")
	if err != nil {
		t.Fatal("the login continues without its connection")
	}
	leave()
}

// TestUnknownUsersNeedNoSlot checks that logins of unknown users compute no password hash, and so do not delay other
// logins.
func TestUnknownUsersNeedNoSlot(t *testing.T) {
	t.Parallel()
	_, n := waitingLogin(t) // all slots are taken
	near, far := net.Pipe()
	defer near.Close()
	c := &client{node: n, visitor: newPort(1).enter(far)}
	q := loginAs("nobody")
	ctx, cancel := context.WithTimeout(t.Context(), maxWait)
	defer cancel()
	_, err := c.login(ctx, &q)
	refused(t, err, hsmproto.CodeIncorrectCredentials)
}

// TestUnauthenticatedRequestsAreLimited checks that requests without a login are limited in size and number.
func TestUnauthenticatedRequestsAreLimited(t *testing.T) {
	t.Parallel()
	conn, _ := waitingLogin(t)
	replies := make(chan error, strangerCalls)
	for range strangerCalls {
		go func() { replies <- conn.Call(t.Context(), hsmproto.OpListUsers, hsmproto.Empty{}, nil) }()
	}
	refused(t, <-replies, hsmproto.CodeNoSession) // one too many; the others wait for the login
	err := conn.Call(t.Context(), hsmproto.OpLogin, make([]byte, strangerFrame+1), nil)
	if err == nil || conn.Err() == nil {
		t.Errorf("after a large request: %v", err)
	}
}
