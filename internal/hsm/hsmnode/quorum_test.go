package hsmnode

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest/keyholder"
	"keyward/internal/keywardtest/wait"
)

// board is a cluster whose admins admin, second and third have registered the keys a, b and c. Its user is admin.
type board struct {
	*user
	p       *process
	a, b, c keyholder.Holder
}

func newBoard(t *testing.T, hsms int) *board {
	p := newCluster(t, hsms, "cu").hsms[0]
	b := &board{p.as("admin"), p, keyholder.NewAdmin("admin"), keyholder.NewAdmin("second"), keyholder.NewAdmin("third")}
	b.must(hsmproto.OpRegisterKey, b.a.Registration(), nil)
	for _, h := range []keyholder.Holder{b.b, b.c} {
		b.must(hsmproto.OpCreateUser, adminRequest(h.Name, nil), nil)
		succeeds(t, b.register(h))
	}
	return b
}

func adminRequest(name string, a *hsmproto.Approval) hsmproto.UserRequest {
	return hsmproto.UserRequest{User: name, Role: hsmproto.RoleAdmin, Password: []byte(adminPassword), Approval: a}
}

// register logs in as another admin to register a key without an approval.
func (b *board) register(h keyholder.Holder) error {
	u := b.p.client().login(h.Name, hsmproto.RoleAdmin, adminPassword)
	defer u.must(hsmproto.OpLogout, hsmproto.LogoutRequest{}, nil)
	return u.call(hsmproto.OpRegisterKey, h.Registration(), nil)
}

func (u *user) approved(service hsmproto.Service, by ...keyholder.Holder) *hsmproto.Approval {
	u.t.Helper()
	return u.keyApproval(service, 0, by...)
}

// lasting returns an approval for the service user that outlives the login.
func (u *user) lasting(by ...keyholder.Holder) *hsmproto.Approval {
	u.t.Helper()
	var token hsmproto.TokenReply
	u.must(hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceUser, Lasting: true}, &token)
	return keyholder.Approve(token, by...)
}

func (u *user) setQuorum(service hsmproto.Service, value int, a *hsmproto.Approval) error {
	return u.call(hsmproto.OpSetQuorum, hsmproto.SetQuorumRequest{Service: service, Value: value, Approval: a}, nil)
}

// resetCU sets the password of the user cu, which needs an approval for the service user.
func (u *user) resetCU(a *hsmproto.Approval) error {
	return u.call(hsmproto.OpChangePassword, hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword), Approval: a}, nil)
}

// quorumRefuses checks that err is a refusal for the quorum, with this text.
func quorumRefuses(t *testing.T, err error, text string) {
	t.Helper()
	if !hsmproto.IsCode(err, hsmproto.CodeQuorum) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

const approvalRequired = "Quorum approval is required"

func TestAdminQuorumGuardsEveryCommand(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	cu, ca := b.p.holder("cu"), newAuthority(t, "clients")
	b.user = b.p.clientOf(ca).login("admin", hsmproto.RoleAdmin, adminPassword)
	for _, service := range []hsmproto.Service{hsmproto.ServiceUser, hsmproto.ServiceCluster, hsmproto.ServiceQuorum} {
		succeeds(t, b.setQuorum(service, 2, nil))
	}
	shouting, forged, replacement := b.a, b.a, keyholder.NewAdmin("admin").Registration()
	shouting.Name, forged.Name = "ADMIN", "second"
	send := func(op hsmproto.Op, q hsmproto.UserRequest) func(*hsmproto.Approval) error {
		return func(a *hsmproto.Approval) error { q.Approval = a; return b.call(op, q, nil) }
	}
	mtls := func(op hsmproto.Op, q hsmproto.MTLSRequest) func(*hsmproto.Approval) error {
		return func(a *hsmproto.Approval) error { q.Approval = a; return b.call(op, q, nil) }
	}
	carol := hsmproto.UserRequest{User: "carol", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}
	for i, step := range []struct {
		service hsmproto.Service
		call    func(*hsmproto.Approval) error
	}{
		{hsmproto.ServiceUser, send(hsmproto.OpCreateUser, carol)},
		{hsmproto.ServiceUser, send(hsmproto.OpChangePassword, carol)},
		{hsmproto.ServiceUser, send(hsmproto.OpDeleteUser, carol)},
		{hsmproto.ServiceQuorum, func(a *hsmproto.Approval) error { return b.setQuorum(hsmproto.ServiceUser, 2, a) }},
		{hsmproto.ServiceCluster, mtls(hsmproto.OpRegisterAnchor, hsmproto.MTLSRequest{Chain: [][]byte{ca.cert.Raw}})},
		{hsmproto.ServiceCluster, mtls(hsmproto.OpSetEnforcement, hsmproto.MTLSRequest{Enforced: true})},
		{hsmproto.ServiceCluster, mtls(hsmproto.OpSetEnforcement, hsmproto.MTLSRequest{})},
		{hsmproto.ServiceCluster, mtls(hsmproto.OpDeregisterAnchor, hsmproto.MTLSRequest{Reference: 1})},
		{hsmproto.ServiceUser, func(a *hsmproto.Approval) error {
			replacement.Approval = a
			return b.call(hsmproto.OpRegisterKey, replacement, nil)
		}},
	} {
		var token hsmproto.TokenReply
		b.must(hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: step.service}, &token)
		other := hsmproto.ServiceUser
		if step.service == other {
			other = hsmproto.ServiceCluster
		}
		wrong := b.approved(other, b.a, b.b)
		for what, bad := range map[string]*hsmproto.Approval{
			"no token": nil, "no approver": keyholder.Approve(token), "one approver": keyholder.Approve(token, b.a),
			"one approver twice": keyholder.Approve(token, b.a, b.a), "in capitals": keyholder.Approve(token, b.a, shouting),
			"another's name": keyholder.Approve(token, b.a, forged), "a crypto user": keyholder.Approve(token, b.a, cu),
			"another service": wrong, "another token's signatures": {Token: token.Digest(), Signatures: wrong.Signatures},
			"a token of one's own making": keyholder.Approve(hsmproto.TokenReply{Data: []byte("token")}, b.a, b.b),
		} {
			if err := step.call(bad); !hsmproto.IsCode(err, hsmproto.CodeQuorum) {
				t.Fatalf("step %d, %s: %v", i, what, err)
			}
		}
		succeeds(t, step.call(keyholder.Approve(token, b.b, b.c)))
		var left hsmproto.ListTokensReply
		b.must(hsmproto.OpListTokens, hsmproto.Empty{}, &left)
		if slices.ContainsFunc(left.Tokens, func(open hsmproto.Token) bool { return open.Service == step.service }) {
			t.Errorf("step %d has not spent its token", i)
		}
	}
}

// TestAdminCannotGainApprovers protects only the service cluster. The cheaper services must not lead to a second approval.
func TestAdminCannotGainApprovers(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	succeeds(t, b.setQuorum(hsmproto.ServiceCluster, 2, nil))
	succeeds(t, b.resetCU(nil))
	b.must(hsmproto.OpChangePassword, adminRequest("admin", nil), nil)
	deregister := adminRequest("admin", nil)
	deregister.DeregisterQuorum = true
	for what, err := range map[string]error{
		"create an admin":               b.call(hsmproto.OpCreateUser, adminRequest("puppet", nil), nil),
		"delete an approver":            b.call(hsmproto.OpDeleteUser, adminRequest("second", nil), nil),
		"set an approver's password":    b.call(hsmproto.OpChangePassword, adminRequest("second", nil), nil),
		"replace a key with a password": b.register(keyholder.NewAdmin("second")),
		"remove a key with a password":  b.call(hsmproto.OpChangePassword, deregister, nil),
		"lower the value":               b.setQuorum(hsmproto.ServiceCluster, 1, nil),
	} {
		if !hsmproto.IsCode(err, hsmproto.CodeQuorum) || !strings.Contains(err.Error(), approvalRequired) {
			t.Errorf("%s: %v", what, err)
		}
	}
	both := func() *hsmproto.Approval { return b.approved(hsmproto.ServiceUser, b.a, b.b) }
	create := func(by ...keyholder.Holder) error {
		return b.call(hsmproto.OpCreateUser, adminRequest("puppet", b.approved(hsmproto.ServiceUser, by...)), nil)
	}
	const invalid = "Invalid username-signature pair"

	// An approved password does not replace the key, and a name that is created again has none.
	b.must(hsmproto.OpChangePassword, adminRequest("third", both()), nil)
	quorumRefuses(t, b.register(keyholder.NewAdmin("third")), approvalRequired)
	b.must(hsmproto.OpDeleteUser, adminRequest("third", both()), nil)
	quorumRefuses(t, create(b.a, b.c), invalid)
	b.must(hsmproto.OpCreateUser, adminRequest("third", both()), nil)
	quorumRefuses(t, create(b.a, b.c), invalid)

	twin := b.a
	twin.Name = "third"
	quorumRefuses(t, b.register(twin), "Another user has registered this public key")
	quorumRefuses(t, create(b.a, twin), invalid)
	unproved := b.c.Registration()
	unproved.Signature = b.a.Registration().Signature
	quorumRefuses(t, b.p.as("cu").call(hsmproto.OpRegisterKey, unproved, nil), "InvalidQuorumSignature")
	succeeds(t, b.register(b.c))
	succeeds(t, create(b.a, b.c))
}

func TestAdminQuorumStaysReachable(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	b.must(hsmproto.OpCreateUser, adminRequest("keyless", nil), nil)
	b.p.holder("cu")
	for _, value := range []int{-1, 0, 4, 9} {
		quorumRefuses(t, b.setQuorum(hsmproto.ServiceUser, value, nil), "Invalid quorum value")
	}
	refused(t, b.p.as("cu").setQuorum(hsmproto.ServiceUser, 2, nil), hsmproto.CodePermission)
	succeeds(t, b.setQuorum(hsmproto.ServiceQuorum, 3, nil))

	for range hsmproto.MaxWrongPasswords {
		refused(t, b.p.client().tryLogin("third", hsmproto.RoleAdmin, "guessing", false), hsmproto.CodeIncorrectCredentials)
	}
	third := adminRequest("third", b.approved(hsmproto.ServiceUser, b.a, b.b, b.c))
	third.DeregisterQuorum = true
	quorumRefuses(t, b.call(hsmproto.OpDeleteUser, third, nil), "Fewer than 3 admins")
	quorumRefuses(t, b.call(hsmproto.OpChangePassword, third, nil), "Fewer than 3 admins")
	succeeds(t, b.setQuorum(hsmproto.ServiceQuorum, 2, b.approved(hsmproto.ServiceQuorum, b.a, b.b, b.c))) // the locked admin counts

	before := len(b.p.audit())
	b.must(hsmproto.OpDeleteUser, third, nil)
	same(t, "the HSM", b.p.since(before), "APPROVE_TOKEN admin", "APPROVE_TOKEN second", "APPROVE_TOKEN third", "DELETE_USER third")
}

// TestOneAdminCannotGainAVeto starts with the values of AWS's guide. With a value of 3, the other two admins could never remove the first.
func TestOneAdminCannotGainAVeto(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	succeeds(t, b.setQuorum(hsmproto.ServiceUser, 2, nil))
	quorumRefuses(t, b.setQuorum(hsmproto.ServiceCluster, 3, nil), approvalRequired)
	quorumRefuses(t, b.setQuorum(hsmproto.ServiceQuorum, 3, nil), approvalRequired)
	succeeds(t, b.setQuorum(hsmproto.ServiceQuorum, 3, b.approved(hsmproto.ServiceQuorum, b.a, b.b)))
}

func TestAdminTokensEnd(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	succeeds(t, b.setQuorum(hsmproto.ServiceUser, 2, nil))
	second := b.p.client().login("second", hsmproto.RoleAdmin, adminPassword)
	logInAgain := func() {
		b.must(hsmproto.OpLogout, hsmproto.LogoutRequest{}, nil)
		b.login("admin", hsmproto.RoleAdmin, adminPassword)
	}

	approval := b.approved(hsmproto.ServiceUser, b.a, b.b)
	quorumRefuses(t, second.resetCU(approval), "belongs to another user or login")
	other := b.p.as("admin")
	quorumRefuses(t, other.resetCU(approval), "belongs to another user or login")
	other.must(hsmproto.OpLogout, hsmproto.LogoutRequest{}, nil)
	logInAgain()
	quorumRefuses(t, b.resetCU(approval), approvalRequired)

	approval = b.lasting(b.a, b.b)
	quorumRefuses(t, second.resetCU(approval), "belongs to another user or login")
	logInAgain()
	second.must(hsmproto.OpDeleteTokens, hsmproto.DeleteTokensRequest{}, nil)
	cu := b.p.as("cu")
	refused(t, cu.call(hsmproto.OpDeleteTokens, hsmproto.DeleteTokensRequest{All: true}, nil), hsmproto.CodePermission)
	refused(t, cu.call(hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceUser}, nil), hsmproto.CodePermission)
	cu.must(hsmproto.OpChangePassword, hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}, nil)
	cu.must(hsmproto.OpLogout, hsmproto.LogoutRequest{}, nil)
	succeeds(t, b.resetCU(approval))

	for what, end := range map[string]func(){
		"a new token":    func() { b.approved(hsmproto.ServiceUser) },
		"a new password": func() { b.must(hsmproto.OpChangePassword, adminRequest("admin", nil), nil) },
		"its deletion":   func() { second.must(hsmproto.OpDeleteTokens, hsmproto.DeleteTokensRequest{All: true}, nil) },
	} {
		approval = b.lasting(b.a, b.b)
		end()
		if err := b.resetCU(approval); !hsmproto.IsCode(err, hsmproto.CodeQuorum) {
			t.Errorf("after %s: %v", what, err)
		}
	}

	b.must(hsmproto.OpSetTimeouts, hsmproto.Timeouts{Generated: 1}, nil)
	approval = b.lasting(b.a, b.b)
	wait.Within(t, maxWait, "the tokens to be deleted", func() bool {
		var left hsmproto.ListTokensReply
		b.must(hsmproto.OpListTokens, hsmproto.Empty{}, &left)
		return len(left.Tokens) == 0
	})
	quorumRefuses(t, b.resetCU(approval), "The token has expired")
}

// TestAdminQuorumOutlivesItsTokens starts HSMs from a directory and from a backup, both from the time of an open token. Either could be an old copy,
// so the token may have been spent since.
func TestAdminQuorumOutlivesItsTokens(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	f, before := b.p.fleet, b.p.manifest()
	succeeds(t, b.setQuorum(hsmproto.ServiceUser, 2, nil))
	if b.p.manifest().Covers(before) {
		t.Error("a backup with the quorum would replace the last one without it")
	}
	approval := b.lasting(b.a, b.b)
	clone := f.from(b.p.takeBackup())
	b.p.kill()
	b.p.start()
	restored := clone.add(hsmproto.CreateRestore)
	clone.setMembers(restored)
	for _, p := range []*process{b.p, restored} {
		admin := p.awaitAdmin()
		quorumRefuses(t, admin.resetCU(nil), approvalRequired)
		quorumRefuses(t, admin.resetCU(approval), approvalRequired)
		succeeds(t, admin.resetCU(admin.lasting(b.a, b.b)))
	}
}

// TestWayBackFromALostQuorum moves a newer key to a cluster from before the quorum, as docs/hsms/quorum-mfa-mtls.md says. One admin is enough for that.
func TestWayBackFromALostQuorum(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 1)
	clone := b.p.fleet.from(b.p.takeBackup())
	succeeds(t, b.setQuorum(hsmproto.ServiceUser, 2, nil))
	key := b.p.as("cu").generate("newer", []byte("id"), 1)
	restored := clone.add(hsmproto.CreateRestore)
	clone.setMembers(restored)
	admin := restored.awaitAdmin()
	record, err := b.export(key.Reference, admin)
	succeeds(t, err)
	admin.must(hsmproto.OpInsertKey, hsmproto.InsertKeyRequest{Record: record, MinHsms: 1}, nil)
	succeeds(t, admin.resetCU(nil))
}

// awaitAdmin logs in on an HSM that has just started.
func (p *process) awaitAdmin() *user {
	p.serves()
	u := p.client()
	wait.Within(p.fleet.t, maxWait, "the admin to log in", func() bool { return u.tryLogin("admin", hsmproto.RoleAdmin, adminPassword, false) == nil })
	return u
}

// TestLaggingHsmKnowsTheQuorum sends commands to an HSM that was paused while the quorum was set and a token was spent.
func TestLaggingHsmKnowsTheQuorum(t *testing.T) {
	t.Parallel()
	b := newBoard(t, 3)
	lagging := b.p.fleet.hsms[2]
	behind, approval := lagging.as("admin"), b.lasting(b.a, b.b)
	succeeds(t, lagging.cmd.Process.Signal(syscall.SIGSTOP))
	resume := func() { _ = lagging.cmd.Process.Signal(syscall.SIGCONT) } // it may have ended
	defer resume()
	wait.Within(t, maxWait, "the new quorum", func() bool { // without the third HSM, changes are made but not confirmed
		var settings hsmproto.QuorumReply
		_ = b.setQuorum(hsmproto.ServiceUser, 2, nil)
		b.must(hsmproto.OpQuorum, hsmproto.Empty{}, &settings)
		return settings.Values[hsmproto.ServiceUser] == 2
	})
	wait.Within(t, maxWait, "the quorum to refuse a reset", func() bool { return hsmproto.IsCode(b.resetCU(approval), hsmproto.CodeQuorum) })
	resume()
	for _, a := range []*hsmproto.Approval{approval, nil} {
		var err error
		wait.Within(t, maxWait, "an answer to the reset", func() bool {
			err = behind.resetCU(a)
			return !hsmproto.IsCode(err, hsmproto.CodeUnavailable) && !hsmproto.IsCode(err, hsmproto.CodeConflict)
		})
		quorumRefuses(t, err, approvalRequired)
	}
}

// quorumRequests returns changes that an admin can make in a cluster without a quorum.
func quorumRequests() []request {
	return []request{
		{hsmproto.OpRegisterKey, keyholder.NewAdmin("admin").Registration()},
		{hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceUser, Lasting: true}},
		{hsmproto.OpSetQuorum, hsmproto.SetQuorumRequest{Service: hsmproto.ServiceCluster, Value: 1}},
		{hsmproto.OpSetTimeouts, hsmproto.Timeouts{Generated: 900, Approved: 1}},
		{hsmproto.OpDeleteTokens, hsmproto.DeleteTokensRequest{All: true}},
	}
}
