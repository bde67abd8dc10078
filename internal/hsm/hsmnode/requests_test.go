package hsmnode

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
	"net"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

type request struct {
	op      hsmproto.Op
	message any
}

// insider is a logged-in client of an HSM that runs in the test's process, where the fuzzer sees what a request reaches.
type insider struct{ *client }

// newInsiders starts an HSM and logs in as a crypto user and as an admin.
func newInsiders(t testing.TB) (user, admin insider) {
	t.Helper()
	p := newClusterInMode(t, modeNonFIPS, 1, "cu", "other").hsms[0]
	p.end()
	n, end := p.open(), make(chan error, 1)
	go func() { end <- n.run(func() {}) }()
	t.Cleanup(func() { // the test's context has ended the HSM
		if err := <-end; err != nil {
			t.Error(err)
		}
	})
	p.serves()
	<-n.sessions.started
	login := func(name string, role hsmproto.Role, password string) insider {
		conn, _ := net.Pipe()
		c := insider{&client{node: n, visitor: newPort(1).enter(conn), signing: newSlots()}}
		c.must(t, request{hsmproto.OpLogin, hsmproto.LoginRequest{User: name, Role: role, Password: []byte(password), Client: random(32)}})
		return c
	}
	return login("cu", hsmproto.RoleCryptoUser, userPassword), login("admin", hsmproto.RoleAdmin, adminPassword)
}

func (q request) body(t testing.TB) []byte {
	t.Helper()
	body, err := hsmproto.Marshal(q.message)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func (c insider) must(t testing.TB, q request) any {
	t.Helper()
	reply, err := c.call(c.node.ctx, q.op, q.body(t))
	if err != nil {
		t.Fatalf("operation %d: %v", q.op, err)
	}
	return reply
}

// try sends any request. The HSM must execute it or refuse it; other errors, such as a panic, fail the test.
func (c insider) try(t testing.TB, op hsmproto.Op, body []byte) any {
	t.Helper()
	reply, err := c.call(c.node.ctx, op, bytes.Clone(body)) // the HSM wipes requests
	if _, refusal := errors.AsType[*hsmproto.Error](err); err != nil && !refusal {
		t.Fatalf("operation %d: %v", op, err)
	}
	return reply
}

// userRequests creates keys of all types, and returns requests that work with them, and malformed ones that clients never send.
func userRequests(t testing.TB, c insider) (good, bad []request) {
	t.Helper()
	lasting := func(uses ...string) hsmproto.NewKey {
		set := flags{"modifiable": false, "destroyable": false}
		for _, use := range uses {
			set[use] = true
		}
		return hsmproto.NewKey{Set: set}
	}
	add := func(q hsmproto.Addition) []hsmproto.Key {
		return c.must(t, request{q.Op(), q}).(hsmproto.KeysReply).Keys
	}
	data := func(q request) []byte {
		good = append(good, q)
		return c.must(t, q).(*hsmproto.CryptReply).Data
	}
	crypt := func(op hsmproto.Op, k hsmproto.Key, m hsmproto.Mechanism, parameter, input []byte) []byte {
		return data(request{op, hsmproto.CryptRequest{Reference: k.Reference, Mechanism: m, AAD: parameter, Data: input}})
	}
	block, digest := make([]byte, 16), make([]byte, 32)
	aes := add(&hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 32, Key: lasting("encrypt", "decrypt", "wrap", "unwrap", "derive"), Lifetime: oneHsm})[0]
	for m := hsmproto.MechanismAESGCM; m <= hsmproto.MechanismAESCTR; m++ {
		crypt(hsmproto.OpDecrypt, aes, m, block, crypt(hsmproto.OpEncrypt, aes, m, block, digest))
	}
	crypt(hsmproto.OpEncrypt, aes, hsmproto.MechanismAESGCMGivenIV, block, digest)
	generic := add(&hsmproto.GenerateSecretRequest{Type: hsmproto.TypeGeneric, Length: 20, Key: lasting(), Lifetime: oneHsm})[0]
	for m, k := range map[hsmproto.Mechanism]hsmproto.Key{hsmproto.MechanismAESCMAC: aes, hsmproto.MechanismHMAC + hsmproto.SHA256: generic} {
		crypt(hsmproto.OpVerify, k, m, crypt(hsmproto.OpSign, k, m, nil, digest), digest)
	}
	var ec hsmproto.Key
	for _, curve := range []string{"secp256k1", "P-224", "P-521", "P-256"} {
		ec = add(&hsmproto.GeneratePairRequest{Curve: curve, Private: lasting("sign", "derive"), Lifetime: oneHsm})[0]
		crypt(hsmproto.OpSign, ec, hsmproto.MechanismECDSA, nil, digest)
	}
	edwards := add(&hsmproto.GeneratePairRequest{Ed25519: true, Private: lasting("sign"), Lifetime: oneHsm})[0]
	crypt(hsmproto.OpSign, edwards, hsmproto.MechanismEd25519, nil, digest)
	crypt(hsmproto.OpSign, edwards, hsmproto.MechanismEd25519ph, nil, make([]byte, 64))
	lattice := add(&hsmproto.GeneratePairRequest{MLDSA: "ML-DSA-44", Private: lasting("sign"), Lifetime: oneHsm})[0]
	crypt(hsmproto.OpSign, lattice, hsmproto.MechanismMLDSA, nil, make([]byte, 64))
	strict := lasting("wrap", "unwrap")
	strict.Extras = hsmproto.Extras{
		hsmproto.ExtraWrapTemplate:   encoded(t, hsmproto.Template{Class: edwards.Class, Type: edwards.Type, Length: edwards.Length, Set: flags{"sign": true}}),
		hsmproto.ExtraUnwrapTemplate: encoded(t, hsmproto.Template{Label: new("label"), ID: &digest, Set: flags{"token": true, "extractable": false}}),
	}
	templated := hsmproto.Wrapping{
		With:      add(&hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 32, Key: strict, Lifetime: oneHsm})[0].Reference,
		Mechanism: hsmproto.MechanismAESWrapZeros,
	}
	wrappedEdwards := data(request{hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: edwards.Reference, Wrapping: templated}})
	notes := hsmproto.Extras{hsmproto.ExtraSubject: block, hsmproto.ExtraStartDate: []byte("20260101"), hsmproto.ExtraEndDate: nil}
	rsa := add(&hsmproto.GeneratePairRequest{Bits: 2048, Private: lasting("sign", "decrypt", "unwrap"), Public: lasting("wrap"), Lifetime: oneHsm})
	crypt(hsmproto.OpSign, rsa[0], hsmproto.MechanismRSAPKCS, nil, digest)
	crypt(hsmproto.OpSign, rsa[0], hsmproto.MechanismRSAPSS+hsmproto.SHA256, []byte{0, 32}, digest)
	crypt(hsmproto.OpDecryptPrivate, rsa[0], hsmproto.MechanismRSARaw, nil, make([]byte, 256))
	for m, with := range map[hsmproto.Mechanism][]hsmproto.Key{
		hsmproto.MechanismAESGCM: {aes, aes}, hsmproto.MechanismAESWrapPKCS5: {aes, aes}, hsmproto.MechanismAESWrapZeros: {aes, aes},
		hsmproto.MechanismRSAOAEP + hsmproto.SHA256: rsa, hsmproto.MechanismRSAAES + hsmproto.SHA256: rsa,
	} {
		how := hsmproto.Wrapping{With: with[1].Reference, Mechanism: m}
		wrapped := data(request{hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: ec.Reference, Wrapping: how}})
		how.With = with[0].Reference
		good = append(good, request{hsmproto.OpUnwrapKey, hsmproto.UnwrapKeyRequest{
			Wrapped: wrapped, Wrapping: how, Class: ec.Class, Type: ec.Type, Lifetime: oneHsm,
		}})
	}
	for _, q := range importRequests(t) {
		good = append(good, request{q.Op(), q})
	}
	plain := add(&hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 16, Lifetime: oneHsm})[0].Reference
	derive := func(hash hsmproto.Mechanism, info []byte) request {
		return request{hsmproto.OpDeriveKey, hsmproto.DeriveKeyRequest{
			Reference: ec.Reference, Public: ec.Public, Hash: hash, Info: info, Type: hsmproto.TypeAES, Length: 32, Lifetime: oneHsm,
		}}
	}
	change := func(name string, value []byte) request {
		return request{hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: plain, Extras: hsmproto.Extras{name: value}}}
	}
	names := hsmproto.NewKey{Label: "key", ID: []byte("id"), Set: flags{"sign": true}, SharedWith: []string{"other"}, Extras: notes}
	record := data(request{hsmproto.OpExportKey, hsmproto.ExportKeyRequest{Reference: aes.Reference, Ticket: c.ticket()}})
	good = append(good, derive(0, nil), derive(hsmproto.SHA512, block),
		request{hsmproto.OpUnwrapKey, hsmproto.UnwrapKeyRequest{
			Wrapped: wrappedEdwards, Wrapping: templated, Class: edwards.Class, Type: edwards.Type, Lifetime: oneHsm,
		}},
		request{hsmproto.OpGeneratePair, hsmproto.GeneratePairRequest{Ed25519: true, Lifetime: oneHsm}},
		request{hsmproto.OpImportKey, hsmproto.ImportKeyRequest{Class: hsmproto.ClassPublic, Type: edwards.Type, Material: edwards.Public, Lifetime: oneHsm}},
		request{hsmproto.OpCopyKey, hsmproto.CopyKeyRequest{Reference: plain, Key: hsmproto.NewKey{Extras: strict.Extras}, Lifetime: oneHsm}},
		request{hsmproto.OpDeriveKey, hsmproto.DeriveKeyRequest{
			Reference: aes.Reference, Counter: &hsmproto.CounterMode{PRF: hsmproto.MechanismAESCMAC, Bits: 32}, Info: block,
			Type: hsmproto.TypeAES, Length: 32, Lifetime: oneHsm,
		}},
		request{hsmproto.OpInsertKey, hsmproto.InsertKeyRequest{Record: record}},
		request{hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32, MinHsms: 1}},
		request{hsmproto.OpGenerateSecret, hsmproto.GenerateSecretRequest{Type: hsmproto.TypeGeneric, Length: 1, Key: names, Lifetime: oneHsm}},
		request{hsmproto.OpGeneratePair, hsmproto.GeneratePairRequest{Curve: "P-384", Private: names, Lifetime: hsmproto.Lifetime{Session: true}}},
		request{hsmproto.OpCopyKey, hsmproto.CopyKeyRequest{Reference: plain, Key: hsmproto.NewKey{Set: flags{"sign": false}}, Lifetime: oneHsm}},
		request{hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: plain, Set: flags{"wrap": true}, Label: new("label"), ID: &block, Extras: notes}},
		request{hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: plain, User: "other", Shared: true}},
		request{hsmproto.OpFindKeys, hsmproto.FindKeysRequest{Class: &ec.Class, Attributes: flags{"sign": true}, Offset: 1, Max: 2, Extras: true}},
		request{hsmproto.OpRandom, hsmproto.RandomRequest{Length: 32}},
	)
	return good, []request{
		{hsmproto.OpGeneratePair, hsmproto.GeneratePairRequest{Curve: "P-255", Lifetime: oneHsm}},
		{hsmproto.OpGeneratePair, hsmproto.GeneratePairRequest{Lifetime: oneHsm}},
		{hsmproto.OpGeneratePair, hsmproto.GeneratePairRequest{Bits: 1 << 20, Lifetime: oneHsm}},
		{hsmproto.OpGenerateSecret, hsmproto.GenerateSecretRequest{Type: hsmproto.TypeGeneric, Length: -1, Lifetime: oneHsm}},
		{hsmproto.OpImportKey, hsmproto.ImportKeyRequest{Class: hsmproto.ClassPublic, Type: hsmproto.TypeRSA, Material: ec.Public, Lifetime: oneHsm}},
		{hsmproto.OpEncrypt, hsmproto.CryptRequest{Reference: aes.Reference, Mechanism: hsmproto.MechanismAESGCMGivenIV, Data: block[:11]}},
		{hsmproto.OpSign, hsmproto.CryptRequest{Reference: edwards.Reference, Mechanism: hsmproto.MechanismEd25519ph, Data: digest}},
		{hsmproto.OpSign, hsmproto.CryptRequest{Reference: edwards.Reference, Mechanism: hsmproto.MechanismEd25519, Data: make([]byte, 16001)}},
		change(hsmproto.ExtraSubject, make([]byte, 1025)), change(hsmproto.ExtraEndDate, block), change(hsmproto.ExtraWrapTemplate, block),
		change(hsmproto.ExtraWrapTemplate, encoded(t, hsmproto.Template{Set: flags{hsmproto.ExtraSubject: true}})),
		derive(hsmproto.SHA512+1, nil), derive(0x10+hsmproto.SHA1, nil), derive(hsmproto.SHA1, make([]byte, maxAAD+1)),
	}
}

// hugeRSA returns a private key whose parsing would take hours.
func hugeRSA(t testing.TB) []byte {
	t.Helper()
	p := new(big.Int).SetBytes(bytes.Repeat([]byte{0xff}, 64<<10))
	three := big.NewInt(3)
	inner, err1 := asn1.Marshal([]*big.Int{new(big.Int), new(big.Int).Mul(p, three), big.NewInt(65537), three, p, three})
	der, err2 := asn1.Marshal([]any{0, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}}, inner})
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	return der
}

// TestHsmChecksRequests checks that the HSM does not rely on its clients' checks.
func TestHsmChecksRequests(t *testing.T) {
	t.Parallel()
	c, _ := newInsiders(t)
	good, bad := userRequests(t, c)
	for _, q := range good {
		c.must(t, q)
	}
	huge := hsmproto.ImportKeyRequest{Class: hsmproto.ClassPrivate, Type: hsmproto.TypeRSA, Material: hugeRSA(t), Lifetime: oneHsm}
	hugeEdwards := huge
	hugeEdwards.Type = hsmproto.TypeEd25519
	for i, q := range append(bad, request{huge.Op(), huge}, request{huge.Op(), hugeEdwards}) {
		if _, err := c.call(t.Context(), q.op, q.body(t)); !hsmproto.IsCode(err, hsmproto.CodeBadRequest) {
			t.Errorf("request %d with operation %d: %v", i, q.op, err)
		}
	}
}

func TestPanicEndsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	c, _ := newInsiders(t)
	broken := &client{node: c.node} // a login needs the visitor
	q := request{hsmproto.OpLogin, hsmproto.LoginRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Client: random(32)}}
	if _, err := broken.call(t.Context(), q.op, q.body(t)); err == nil || !strings.Contains(err.Error(), "panic") {
		t.Errorf("got %v, want the panic", err)
	}
	c.must(t, request{hsmproto.OpConfirm, hsmproto.Empty{}})
}

// FuzzUser sends arbitrary requests of a crypto user or an admin. The HSM must go on, and be able to start from a snapshot of its state.
func FuzzUser(f *testing.F) {
	user, admin := newInsiders(f)
	good, bad := userRequests(f, user)
	for _, q := range append(good, bad...) {
		f.Add(false, uint8(q.op), q.body(f))
	}
	carol := hsmproto.UserRequest{User: "carol", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}
	for _, q := range []request{
		{hsmproto.OpCreateUser, carol}, {hsmproto.OpChangePassword, carol}, {hsmproto.OpDeleteUser, carol},
		{hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: 4, Set: flags{"trusted": true}}}, {hsmproto.OpFindKeys, hsmproto.FindKeysRequest{}},
	} {
		f.Add(true, uint8(q.op), q.body(f))
	}
	approved := carol
	approved.Approval = &hsmproto.Approval{Token: random(32), Signatures: []hsmproto.Signature{{User: "admin", Role: hsmproto.RoleAdmin, Value: random(256)}}}
	for _, q := range append(quorumRequests(), request{hsmproto.OpCreateUser, approved}, request{hsmproto.OpListTokens, hsmproto.Empty{}}) {
		f.Add(true, uint8(q.op), q.body(f))
		f.Add(false, uint8(q.op), q.body(f))
	}
	f.Fuzz(func(t *testing.T, asAdmin bool, number uint8, body []byte) {
		c, op := user, hsmproto.Op(number)
		if asAdmin {
			c = admin
		}
		if op == hsmproto.OpLogin || op == hsmproto.OpLogout { // later requests need the session; FuzzStranger has these
			return
		}
		made, _ := c.try(t, op, body).(hsmproto.KeysReply)
		var err error
		c.node.group.Load().state.read(func(m *hsmstate.Machine) {
			var snapshot []byte
			if snapshot, err = m.Snapshot(); err == nil {
				_, err = hsmstate.Restore(snapshot)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range made.Keys {
			user.try(t, hsmproto.OpDeleteKey, request{message: hsmproto.DeleteKeyRequest{Reference: k.Reference}}.body(t))
		}
		user.must(t, request{hsmproto.OpEncrypt, hsmproto.CryptRequest{Reference: 1, Mechanism: hsmproto.MechanismAESGCM}})
		if c.node.ctx.Err() != nil {
			t.Fatal("the HSM has ended")
		}
	})
}
