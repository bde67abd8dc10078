package hsmnode

import (
	"cmp"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest/keyholder"
	"keyward/internal/keywardtest/wait"
)

var twoOfThem = &hsmproto.KeyQuorum{Manage: 2, Use: 2}

func (p *process) as(name string) *user {
	if name == "admin" {
		return p.client().login(name, hsmproto.RoleAdmin, adminPassword)
	}
	return p.client().login(name, hsmproto.RoleCryptoUser, userPassword)
}

// enroll registers a user's public key, and logs out.
func (p *process) enroll(h keyholder.Holder) error {
	u := p.as(h.Name)
	defer u.must(hsmproto.OpLogout, hsmproto.LogoutRequest{}, nil)
	return u.call(hsmproto.OpRegisterKey, h.Registration(), nil)
}

func (p *process) holder(name string) keyholder.Holder {
	p.fleet.t.Helper()
	h := keyholder.New(name)
	if err := p.enroll(h); err != nil {
		p.fleet.t.Fatal(err)
	}
	return h
}

func secretWithQuorum(q *hsmproto.KeyQuorum, users ...string) *hsmproto.GenerateSecretRequest {
	uses := map[string]bool{"encrypt": true, "decrypt": true, "sign": true, "verify": true, "wrap": true, "unwrap": true, "derive": true}
	return &hsmproto.GenerateSecretRequest{
		Type: hsmproto.TypeAES, Length: 32, Key: hsmproto.NewKey{Set: uses, SharedWith: users, Quorum: q}, Lifetime: hsmproto.Lifetime{MinHsms: 1},
	}
}

func (u *user) keyApproval(service hsmproto.Service, key uint64, holders ...keyholder.Holder) *hsmproto.Approval {
	u.t.Helper()
	var token hsmproto.TokenReply
	u.must(hsmproto.OpGenerateToken, hsmproto.GenerateTokenRequest{Service: service, Key: key}, &token)
	return keyholder.Approve(token, holders...)
}

func (u *user) signApproved(key uint64, a *hsmproto.Approval) error {
	return u.call(hsmproto.OpSignApproved, hsmproto.SignApprovedRequest{
		Sign: hsmproto.CryptRequest{Reference: key, Mechanism: hsmproto.MechanismAESCMAC, Data: []byte("text")}, Approval: *a,
	}, nil)
}

// signBy signs with a new token that the holders approve.
func (u *user) signBy(key uint64, holders ...keyholder.Holder) error {
	return u.signApproved(key, u.keyApproval(hsmproto.ServiceKeyUsage, key, holders...))
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestKeyQuorumGuardsEveryOperation(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "alice", "bob", "carol", "dave").hsms[0]
	a, b, c := p.holder("alice"), p.holder("bob"), p.holder("carol")
	alice := p.as("alice")
	for _, q := range []*hsmproto.GenerateSecretRequest{
		secretWithQuorum(twoOfThem), secretWithQuorum(twoOfThem, "dave"), secretWithQuorum(twoOfThem, "dave", "DAVE"),
		secretWithQuorum(&hsmproto.KeyQuorum{Use: 2}, "bob"), secretWithQuorum(&hsmproto.KeyQuorum{Manage: 2, Use: 3}, "bob", "BOB"),
	} {
		_, err := alice.addKey(q)
		refused(t, err, hsmproto.CodeQuorum)
	}
	key, other := alice.mustAdd(secretWithQuorum(twoOfThem, "bob")).Reference, alice.mustAdd(secretWithQuorum(twoOfThem, "bob")).Reference
	free := alice.mustAdd(secretWithQuorum(nil)).Reference
	with := func(key uint64, a *hsmproto.Approval) hsmproto.Wrapping {
		return hsmproto.Wrapping{With: key, Mechanism: hsmproto.MechanismAESWrap, Approval: a}
	}
	use := hsmproto.CryptRequest{Reference: key, Mechanism: hsmproto.MechanismAESCMAC}
	for _, op := range []hsmproto.Op{hsmproto.OpEncrypt, hsmproto.OpDecrypt, hsmproto.OpDecryptPrivate, hsmproto.OpSign, hsmproto.OpVerify, hsmproto.OpIssueIV} {
		refused(t, alice.call(op, &use, nil), hsmproto.CodeQuorum)
	}
	refused(t, alice.call(hsmproto.OpCopyKey, hsmproto.CopyKeyRequest{Reference: key}, nil), hsmproto.CodeQuorum)
	refused(t, alice.call(hsmproto.OpDeriveKey, hsmproto.DeriveKeyRequest{Reference: key}, nil), hsmproto.CodeQuorum)

	var wrapped hsmproto.CryptReply
	for name, call := range map[string]func(*hsmproto.Approval) error{
		"change": func(a *hsmproto.Approval) error {
			return alice.call(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: key, Label: new("new"), Approval: a}, nil)
		},
		"share": func(a *hsmproto.Approval) error {
			return alice.call(hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: key, User: "dave", Shared: true, Approval: a}, nil)
		},
		"unshare": func(a *hsmproto.Approval) error {
			return alice.call(hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: key, User: "dave", Approval: a}, nil)
		},
		"wrap it": func(a *hsmproto.Approval) error {
			return alice.call(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: key, Wrapping: with(free, nil), Approval: a}, nil)
		},
		"wrap with it": func(a *hsmproto.Approval) error {
			return alice.call(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: free, Wrapping: with(key, a)}, nil)
		},
		"unwrap with it": func(approval *hsmproto.Approval) error {
			both := hsmproto.WrapKeyRequest{
				Reference: other, Approval: alice.keyApproval(hsmproto.ServiceKeyManagement, other, a, b),
				Wrapping: with(key, alice.keyApproval(hsmproto.ServiceKeyManagement, key, a, b)),
			}
			alice.must(hsmproto.OpWrapKey, both, &wrapped)
			q := hsmproto.UnwrapKeyRequest{
				Wrapped: wrapped.Data, Wrapping: with(key, approval), Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES, Lifetime: hsmproto.Lifetime{MinHsms: 1},
			}
			mistyped := q
			mistyped.Key.SharedWith = []string{"nobody"}
			if alice.call(hsmproto.OpUnwrapKey, mistyped, nil) == nil { // must keep the token
				t.Error("a key was shared with an unknown user")
			}
			return alice.call(hsmproto.OpUnwrapKey, q, nil)
		},
		"sign": nil,
	} {
		right, wrong := hsmproto.ServiceKeyManagement, hsmproto.ServiceKeyUsage
		if call == nil {
			right, wrong = wrong, right
			call = func(a *hsmproto.Approval) error { return alice.signApproved(key, cmp.Or(a, &hsmproto.Approval{})) }
		}
		good := alice.keyApproval(right, key, a, b)
		for what, bad := range map[string]*hsmproto.Approval{
			"no token": nil, "one approver": alice.keyApproval(right, key, a), "one approver twice": alice.keyApproval(right, key, a, a),
			"a stranger": alice.keyApproval(right, key, a, c), "the other service": alice.keyApproval(wrong, key, a, b),
			"another key": alice.keyApproval(right, other, a, b),
		} {
			if err := call(bad); !hsmproto.IsCode(err, hsmproto.CodeQuorum) {
				t.Errorf("%s, %s: %v", name, what, err)
			}
		}
		if first, second := call(good), call(good); first != nil || !hsmproto.IsCode(second, hsmproto.CodeQuorum) {
			t.Errorf("%s: first %v, then %v", name, first, second)
		}
	}
	bob := p.as("bob")
	refused(t, bob.signApproved(key, alice.keyApproval(hsmproto.ServiceKeyUsage, key, a, b)), hsmproto.CodeQuorum)
	succeeds(t, bob.signBy(key, a, b))
}

// TestAdminCannotBecomeApprover lets an admin, who can set any password, work with the key's owner.
func TestAdminCannotBecomeApprover(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "alice", "bob", "carol", "dave").hsms[0]
	a, b, c := p.holder("alice"), p.holder("bob"), p.holder("carol")
	alice, admin := p.as("alice"), p.as("admin")
	key := alice.mustAdd(secretWithQuorum(twoOfThem, "bob", "carol", "dave")).Reference
	share := func(name string, shared bool, by ...keyholder.Holder) error {
		approval := alice.keyApproval(hsmproto.ServiceKeyManagement, key, by...)
		return alice.call(hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: key, User: name, Shared: shared, Approval: approval}, nil)
	}
	bob := hsmproto.UserRequest{User: "bob", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}

	refused(t, alice.signBy(key, a, p.holder("dave")), hsmproto.CodeQuorum) // had no public key
	admin.must(hsmproto.OpChangePassword, bob, nil)
	newBob := p.holder("bob")
	refused(t, alice.signBy(key, a, newBob), hsmproto.CodeQuorum)
	refused(t, alice.signBy(key, a, b), hsmproto.CodeQuorum)
	admin.must(hsmproto.OpDeleteUser, bob, nil)
	admin.must(hsmproto.OpCreateUser, bob, nil)
	succeeds(t, p.enroll(b))
	refused(t, alice.signBy(key, a, b), hsmproto.CodeQuorum)

	// Only alice and carol are left.
	carol := hsmproto.UserRequest{User: "carol", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword), DeregisterQuorum: true}
	for what, err := range map[string]error{
		"unshare": share("carol", false, a, c), "deregister": admin.call(hsmproto.OpChangePassword, carol, nil),
		"delete": admin.call(hsmproto.OpDeleteUser, carol, nil), "replace": p.enroll(keyholder.New("carol")),
	} {
		if !hsmproto.IsCode(err, hsmproto.CodeQuorum) || !strings.Contains(err.Error(), "fewer without carol") {
			t.Errorf("%s: %v", what, err)
		}
	}
	succeeds(t, share("bob", true, a, c))
	newAlice := p.holder("alice")
	refused(t, alice.signBy(key, newAlice, b), hsmproto.CodeQuorum)
	succeeds(t, share("alice", true, b, c))
	succeeds(t, share("carol", false, newAlice, b))
	succeeds(t, alice.signBy(key, newAlice, b))
}

func TestKeyQuorumInOtherClusters(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "alice", "bob")
	p := f.hsms[0]
	restore := func() *process {
		clone := f.from(p.takeBackup())
		restored := clone.add(hsmproto.CreateRestore)
		clone.setMembers(restored)
		restored.serves()
		return restored
	}
	early := restore()
	a, b := p.holder("alice"), p.holder("bob")
	alice := p.as("alice")
	key := alice.mustAdd(secretWithQuorum(twoOfThem, "bob")).Reference
	approval := alice.keyApproval(hsmproto.ServiceKeyUsage, key, a, b)
	late := restore()
	succeeds(t, alice.signApproved(key, approval))
	guarded := func(p *process, key uint64) {
		t.Helper()
		u := p.client()
		u.client = alice.client
		u.login("alice", hsmproto.RoleCryptoUser, userPassword)
		refused(t, u.call(hsmproto.OpSign, &hsmproto.CryptRequest{Reference: key, Mechanism: hsmproto.MechanismAESCMAC}, nil), hsmproto.CodeQuorum)
		refused(t, u.signApproved(key, approval), hsmproto.CodeQuorum)
		succeeds(t, u.signBy(key, a, b))
	}
	guarded(late, key)

	// The early clone has the users without their public keys. restore-keys inserts keys in the same way.
	admin := early.as("admin")
	replicate := func() (reply hsmproto.KeysReply, err error) {
		record, err := p.as("admin").export(key, admin)
		succeeds(t, err)
		err = admin.call(hsmproto.OpInsertKey, hsmproto.InsertKeyRequest{Record: record, MinHsms: 1}, &reply)
		return reply, err
	}
	succeeds(t, early.enroll(a))
	early.holder("bob")
	if _, err := replicate(); err == nil || !strings.Contains(err.Error(), "the same public keys") {
		t.Errorf("with another public key of bob: %v", err)
	}
	succeeds(t, early.enroll(b))
	copied, err := replicate()
	succeeds(t, err)
	guarded(early, copied.Keys[0].Reference)
}

// TestKeyTokenNeedsAllHsms checks that no signature is made while an HSM could still accept its token, and that the token ends when that HSM returns.
func TestKeyTokenNeedsAllHsms(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 3, "alice", "bob")
	p, lagging := f.hsms[0], f.hsms[2]
	a, b := p.holder("alice"), p.holder("bob")
	alice := p.as("alice")
	key := alice.mustAdd(secretWithQuorum(twoOfThem, "bob")).Reference
	approval := alice.keyApproval(hsmproto.ServiceKeyUsage, key, a, b)
	lagging.kill()
	refused(t, alice.signApproved(key, approval), hsmproto.CodeUnavailable)
	lagging.start()
	lagging.serves()
	again := lagging.client()
	again.client = alice.client
	wait.Within(t, maxWait, "a login", func() bool { return again.tryLogin("alice", hsmproto.RoleCryptoUser, userPassword, false) == nil })
	refused(t, again.signApproved(key, approval), hsmproto.CodeQuorum)
}
