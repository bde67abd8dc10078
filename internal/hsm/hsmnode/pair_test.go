package hsmnode

import (
	"crypto/sha256"
	"encoding/binary"
	"testing"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

func (u *user) generatePair(q hsmproto.GeneratePairRequest) (private, public hsmproto.Key) {
	u.t.Helper()
	var reply hsmproto.KeysReply
	u.must(hsmproto.OpGeneratePair, q, &reply)
	return reply.Keys[0], reply.Keys[1]
}

func ecPair(label string) hsmproto.GeneratePairRequest {
	return hsmproto.GeneratePairRequest{
		Curve: string(ecc.P256), Private: hsmproto.NewKey{Label: label, ID: []byte(label), Set: map[string]bool{"sign": true}},
		Public: hsmproto.NewKey{Label: label, ID: []byte(label), Set: map[string]bool{"verify": true}},
	}
}

// sign returns whether the public key verifies a signature that the HSM makes with the private one.
func (u *user) sign(private, public hsmproto.Key) error {
	digest := sha256.Sum256([]byte("message"))
	var reply hsmproto.CryptReply
	err := u.call(hsmproto.OpSign, hsmproto.CryptRequest{Reference: private.Reference, Mechanism: hsmproto.MechanismECDSA, Data: digest[:]}, &reply)
	if err != nil {
		return err
	}
	key, err := ecc.ParsePublic(public.Public)
	if err != nil {
		return err
	}
	if !hsmkey.VerifyECDSA(key, digest[:], reply.Data) {
		u.t.Error("the signature is wrong")
	}
	return nil
}

func (u *user) wrappingKey() uint64 {
	u.t.Helper()
	var made hsmproto.GenerateKeyReply
	u.must(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32, Set: map[string]bool{"wrap": true, "unwrap": true}}, &made)
	return made.Key.Reference
}

// TestPairs generates a pair through one HSM and uses it through the other, also after it was renamed, shared, and moved by wrapping.
func TestPairs(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu", "other")
	one := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	two := f.hsms[1].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	other := f.hsms[1].client().login("other", hsmproto.RoleCryptoUser, userPassword)
	private, public := one.generatePair(ecPair("web"))
	if err := two.sign(private, public); err != nil {
		t.Error(err)
	}
	refused(t, other.sign(private, public), hsmproto.CodeKeyNotFound)
	one.must(hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: private.Reference, User: "other", Shared: true}, nil)
	if err := other.sign(private, public); err != nil {
		t.Errorf("a user that shares the key: %v", err)
	}

	var copied hsmproto.KeysReply
	copying := hsmproto.CopyKeyRequest{Reference: private.Reference, Key: hsmproto.NewKey{Label: "copy", Set: map[string]bool{"extractable": false}}}
	one.must(hsmproto.OpCopyKey, copying, &copied)
	one.must(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: copied.Keys[0].Reference}, nil)
	one.must(hsmproto.OpCopyKey, copying, &copied)
	if err := two.sign(copied.Keys[0], public); err != nil {
		t.Errorf("the copy: %v", err)
	}
	refused(t, other.call(hsmproto.OpCopyKey, copying, nil), hsmproto.CodeKeyAccess)
	copying.Reference, copying.Key.Set = copied.Keys[0].Reference, map[string]bool{"extractable": true}
	refused(t, one.call(hsmproto.OpCopyKey, copying, nil), hsmproto.CodeKeyAttribute)

	id := []byte("renamed")
	one.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: private.Reference, ID: &id}, nil)
	f.hsms[1].kill()
	f.hsms[1].start()
	f.hsms[1].serves()
	two = f.hsms[1].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	if err := two.sign(private, public); err != nil {
		t.Errorf("after a restart: %v", err)
	}

	how := hsmproto.Wrapping{With: one.wrappingKey(), Mechanism: hsmproto.MechanismAESGCM, Tag: 8}
	var wrapped hsmproto.CryptReply
	one.must(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: private.Reference, Wrapping: how}, &wrapped)
	var unwrapped hsmproto.KeysReply
	two.must(hsmproto.OpUnwrapKey, hsmproto.UnwrapKeyRequest{
		Wrapped: wrapped.Data, Wrapping: how, Class: hsmproto.ClassPrivate, Type: hsmproto.TypeEC, Key: hsmproto.NewKey{Set: map[string]bool{"sign": true}},
	}, &unwrapped)
	if k := unwrapped.Keys[0]; k.Attributes["local"] || string(k.CheckValue) != string(private.CheckValue) {
		t.Errorf("the unwrapped key: %+v", k)
	}
	if err := one.sign(unwrapped.Keys[0], public); err != nil {
		t.Errorf("the unwrapped key: %v", err)
	}
	other = f.hsms[1].client().login("other", hsmproto.RoleCryptoUser, userPassword)
	how.With = other.wrappingKey()
	refused(t, other.call(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: private.Reference, Wrapping: how}, nil), hsmproto.CodeKeyAccess)
}

// TestWrappingRules checks which keys can be wrapped, and by which others.
func TestWrappingRules(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	c := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	with := c.wrappingKey()
	wrap := func(attribute string, value bool) (again func() error) {
		var made hsmproto.GenerateKeyReply
		c.must(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32, Set: map[string]bool{attribute: value}}, &made)
		again = func() error {
			how := hsmproto.Wrapping{With: with, Mechanism: hsmproto.MechanismAESWrap}
			return c.call(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: made.Key.Reference, Wrapping: how}, nil)
		}
		refused(t, again(), hsmproto.CodeKeyAttribute)
		return again
	}
	kept, careful := wrap("extractable", false), wrap("wrap-with-trusted", true)
	admin := f.hsms[1].client().login("admin", hsmproto.RoleAdmin, adminPassword)
	admin.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: with, Set: map[string]bool{"trusted": true}}, nil)
	if err := careful(); err != nil {
		t.Errorf("with a trusted key: %v", err)
	}
	refused(t, kept(), hsmproto.CodeKeyAttribute)
}

// TestSessionKeys checks that a session key is on all HSMs, and gone after its client's last connection has broken.
func TestSessionKeys(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	app, same := f.hsms[0].client(), f.hsms[1].client()
	same.client = app.client
	app.login("cu", hsmproto.RoleCryptoUser, userPassword)
	same.login("cu", hsmproto.RoleCryptoUser, userPassword)
	watcher := f.hsms[1].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	q := ecPair("temporary")
	q.Lifetime.Session = true
	private, public := app.generatePair(q)
	if err := same.sign(private, public); err != nil || !private.Session {
		t.Errorf("the same client on the other HSM: %v", err)
	}
	app.conn.Close()
	if err := same.sign(private, public); err != nil {
		t.Errorf("after one of two connections has ended: %v", err)
	}
	same.conn.Close()
	left := func() int {
		var found hsmproto.FindKeysReply
		watcher.must(hsmproto.OpFindKeys, hsmproto.FindKeysRequest{}, &found)
		return found.Total
	}
	f.hsms[1].until("without the session key", func(hsmproto.StatusReply) bool { return left() == 0 })
}

// TestStrangersAddNoKeys checks that requests without a login are refused for that reason, whatever they contain.
func TestStrangersAddNoKeys(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	c := f.hsms[0].client()
	for op, q := range map[hsmproto.Op]any{
		hsmproto.OpGeneratePair:   hsmproto.GeneratePairRequest{Bits: 4096},
		hsmproto.OpGenerateSecret: hsmproto.GenerateSecretRequest{Type: "none", Length: 1 << 20},
		hsmproto.OpImportKey:      hsmproto.ImportKeyRequest{Class: hsmproto.ClassPrivate, Type: hsmproto.TypeRSA, Material: make([]byte, 1000)},
		hsmproto.OpUnwrapKey:      hsmproto.UnwrapKeyRequest{Wrapped: make([]byte, 1000)},
		hsmproto.OpWrapKey:        hsmproto.WrapKeyRequest{Reference: 1},
		hsmproto.OpChangeKey:      hsmproto.ChangeKeyRequest{Reference: 1},
		hsmproto.OpShareKey:       hsmproto.ShareKeyRequest{Reference: 1},
		hsmproto.OpSign:           hsmproto.CryptRequest{Reference: 1, Data: make([]byte, 32)},
		hsmproto.OpDecryptPrivate: hsmproto.CryptRequest{Reference: 1, Data: make([]byte, 256)},
	} {
		if err := c.call(op, q, nil); !hsmproto.IsCode(err, hsmproto.CodeNotLoggedIn) {
			t.Errorf("operation %d: %v", op, err)
		}
	}
}

// TestFIPSMode checks that an HSM in FIPS mode signs with PKCS #1 v1.5, but does not decrypt with it.
func TestFIPSMode(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	c := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	private, _ := c.generatePair(hsmproto.GeneratePairRequest{
		Bits: 2048, Private: hsmproto.NewKey{Set: map[string]bool{"sign": true, "decrypt": true}}, Lifetime: hsmproto.Lifetime{MinHsms: 1},
	})
	q := hsmproto.CryptRequest{Reference: private.Reference, Mechanism: hsmproto.MechanismRSAPKCS, Data: make([]byte, 20)}
	c.must(hsmproto.OpSign, q, nil)
	refused(t, c.call(hsmproto.OpDecryptPrivate, q, nil), hsmproto.CodeBadRequest)
	q.Mechanism, q.Data = hsmproto.MechanismRSAOAEP+hsmproto.SHA256, make([]byte, 256)
	refused(t, c.call(hsmproto.OpDecryptPrivate, q, nil), hsmproto.CodeBadCiphertext)
	refused(t, c.call(hsmproto.OpDecrypt, q, nil), hsmproto.CodeBadRequest) // which would occupy the connection's reader
	q.Mechanism, q.AAD, q.Data = hsmproto.MechanismRSAPSS+hsmproto.SHA256, binary.BigEndian.AppendUint16(nil, 32), make([]byte, 32)
	c.must(hsmproto.OpSign, q, nil)
}
