package hsmnode

import (
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/rsatest"
)

// factor is a user's key pair for MFA.
type factor struct {
	t   *testing.T
	key *rsa.PrivateKey
}

func newFactor(t *testing.T) factor {
	return factor{t, rsatest.Key(2048)}
}

func (f factor) sign(digest []byte) []byte {
	signature, err := rsa.SignPKCS1v15(nil, f.key, crypto.SHA256, digest)
	if err != nil {
		f.t.Fatal(err)
	}
	return signature
}

// answer signs a new challenge of a connection.
func (f factor) answer(u *user) []byte {
	var challenge hsmproto.RandomReply
	u.must(hsmproto.OpChallenge, hsmproto.Empty{}, &challenge)
	return f.sign(challenge.Data)
}

// enable makes f a user's key for MFA and quorums.
func (f factor) enable(u *user, name string, role hsmproto.Role, approval *hsmproto.Approval) error {
	public, err := x509.MarshalPKIXPublicKey(&f.key.PublicKey)
	if err != nil {
		return err
	}
	return u.call(hsmproto.OpChangeMFA, hsmproto.ChangeMFARequest{
		UserRequest: hsmproto.UserRequest{User: name, Role: role, Password: []byte(userPassword), Approval: approval},
		PublicKey:   public, Signature: f.answer(u), ChangeQuorum: true,
	}, nil)
}

func TestMFASignatureWorksOnce(t *testing.T) {
	t.Parallel()
	hsm, key := newCluster(t, 1, "cu").hsms[0], newFactor(t)
	if err := key.enable(hsm.client().login("admin", hsmproto.RoleAdmin, adminPassword), "cu", hsmproto.RoleCryptoUser, nil); err != nil {
		t.Fatal(err)
	}
	hsm.end()
	hsm.start()
	hsm.serves()
	first, second := hsm.client(), hsm.client()
	login := hsmproto.LoginRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword), Client: first.client}
	if err := first.call(hsmproto.OpLogin, login, nil); !hsmproto.IsMFARequired(err) {
		t.Errorf("a login without a signature: %v", err)
	}
	key.answer(second)
	login.Signature = key.answer(first)
	refused(t, second.call(hsmproto.OpLogin, login, nil), hsmproto.CodeMFA)
	first.must(hsmproto.OpLogin, login, nil)
	refused(t, first.call(hsmproto.OpLogin, login, nil), hsmproto.CodeMFA)
}

func TestMFAChallengeExpires(t *testing.T) {
	t.Parallel()
	var c client
	c.challenge.Store(&challenge{issued: time.Now().Add(-challengeLifetime - time.Second)})
	_, err := c.spendChallenge([]byte("signature"))
	refused(t, err, hsmproto.CodeMFA)
}

func TestMFAKeepsApproversOfKeys(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "alice", "bob").hsms[0]
	p.holder("alice")
	p.holder("bob")
	p.as("alice").mustAdd(secretWithQuorum(twoOfThem, "bob"))
	admin := p.as("admin")
	refused(t, newFactor(t).enable(admin, "bob", hsmproto.RoleCryptoUser, nil), hsmproto.CodeQuorum)
	refused(t, admin.call(hsmproto.OpChangeMFA, hsmproto.ChangeMFARequest{ChangeQuorum: true, UserRequest: hsmproto.UserRequest{
		User: "bob", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword),
	}}, nil), hsmproto.CodeQuorum)
}

func TestReplicasOfUsersAreGuarded(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "alice", "bob").hsms[0]
	admin := p.as("admin")
	var ticket hsmproto.TicketReply
	var record hsmproto.CryptReply
	admin.must(hsmproto.OpTicket, hsmproto.Empty{}, &ticket)
	export := hsmproto.ExportUserRequest{User: "bob", Role: hsmproto.RoleCryptoUser, Ticket: ticket.Ticket}
	refused(t, p.as("alice").call(hsmproto.OpExportUser, export, nil), hsmproto.CodePermission)
	admin.must(hsmproto.OpExportUser, export, &record)
	insert := hsmproto.InsertUserRequest{Record: record.Data}
	refused(t, p.as("admin").call(hsmproto.OpInsertUser, insert, nil), hsmproto.CodeBadCiphertext) // another session

	stranger := p.client()
	guess := hsmproto.LoginRequest{User: "bob", Role: hsmproto.RoleCryptoUser, Password: []byte("guessing"), Client: stranger.client}
	for range hsmproto.MaxWrongPasswords {
		refused(t, stranger.call(hsmproto.OpLogin, guess, nil), hsmproto.CodeIncorrectCredentials)
	}
	refused(t, admin.call(hsmproto.OpExportUser, export, nil), hsmproto.CodeLocked)
	refused(t, admin.call(hsmproto.OpInsertUser, insert, nil), hsmproto.CodeUserExists)
}

// TestMFAAndReplicasNeedApproval checks that one admin cannot gain an approver with the commands that set public keys.
func TestMFAAndReplicasNeedApproval(t *testing.T) {
	t.Parallel()
	admin := newCluster(t, 1, "cu").hsms[0].client().login("admin", hsmproto.RoleAdmin, adminPassword)
	keys, spare := map[string]factor{"admin": newFactor(t), "second": newFactor(t)}, newFactor(t)
	for _, name := range []string{"second", "third"} {
		admin.must(hsmproto.OpCreateUser, hsmproto.UserRequest{User: name, Role: hsmproto.RoleAdmin, Password: []byte(userPassword)}, nil)
	}
	for name, key := range keys {
		succeeds(t, key.enable(admin, name, hsmproto.RoleAdmin, nil))
	}
	var ticket hsmproto.TicketReply
	var record hsmproto.CryptReply
	admin.must(hsmproto.OpTicket, hsmproto.Empty{}, &ticket)
	admin.must(hsmproto.OpExportUser, hsmproto.ExportUserRequest{User: "third", Role: hsmproto.RoleAdmin, Ticket: ticket.Ticket}, &record)
	admin.must(hsmproto.OpDeleteUser, hsmproto.UserRequest{User: "third", Role: hsmproto.RoleAdmin}, nil)
	admin.must(hsmproto.OpSetQuorum, hsmproto.SetQuorumRequest{Service: hsmproto.ServiceUser, Value: 2}, nil)
	approve := func() *hsmproto.Approval {
		var token hsmproto.TokenReply
		admin.must(hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: hsmproto.ServiceUser}, &token)
		approval := &hsmproto.Approval{Token: token.Digest()}
		for name, key := range keys {
			approval.Signatures = append(approval.Signatures, hsmproto.Signature{User: name, Role: hsmproto.RoleAdmin, Value: key.sign(approval.Token)})
		}
		return approval
	}

	for name, role := range map[string]hsmproto.Role{"admin": hsmproto.RoleAdmin, "second": hsmproto.RoleAdmin, "cu": hsmproto.RoleCryptoUser} {
		refused(t, spare.enable(admin, name, role, nil), hsmproto.CodeQuorum)
	}
	insert := hsmproto.InsertUserRequest{Record: record.Data}
	refused(t, admin.call(hsmproto.OpInsertUser, insert, nil), hsmproto.CodeQuorum)
	refused(t, admin.call(hsmproto.OpInsertKey, hsmproto.InsertKeyRequest{Record: record.Data}, nil), hsmproto.CodeBadCiphertext)

	insert.Approval = approve()
	removal := hsmproto.ChangeMFARequest{ChangeQuorum: true, UserRequest: hsmproto.UserRequest{
		User: "second", Role: hsmproto.RoleAdmin, Password: []byte(userPassword), Approval: insert.Approval,
	}}
	refused(t, admin.call(hsmproto.OpChangeMFA, removal, nil), hsmproto.CodeQuorum) // one approver would be left
	admin.must(hsmproto.OpInsertUser, insert, nil)
	refused(t, spare.enable(admin, "third", hsmproto.RoleAdmin, insert.Approval), hsmproto.CodeQuorum)
	approval := approve()
	refused(t, keys["admin"].enable(admin, "third", hsmproto.RoleAdmin, approval), hsmproto.CodeQuorum)
	succeeds(t, spare.enable(admin, "third", hsmproto.RoleAdmin, approval))
}
