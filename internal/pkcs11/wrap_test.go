package pkcs11_test

import (
	"bytes"
	"crypto/cipher"
	"testing"

	"keyward/internal/base/crypto/aeskw"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/pkcs11/ck"
)

// TestAESWrapping opens the results of each mechanism outside of the HSMs, and unwraps them in the HSMs.
func TestAESWrapping(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	c := newClient(t, 2, slotOf(cluster))
	s := c.login("alice")
	with, block := c.knownAES(s, attribute{ck.CKA_WRAP, true}, attribute{ck.CKA_UNWRAP, true})
	material := []byte("the material of 24 bytes")
	readable := template{{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_AES}, {ck.CKA_SENSITIVE, false}}
	key := c.must("C_CreateObject", s, append(template{{ck.CKA_VALUE, material}}, readable...))[0]

	check := func(m mechanism, open func(wrapped []byte) ([]byte, error)) {
		t.Helper()
		wrapped := c.must("C_WrapKey", s, m, with, key, enough)[0].([]byte)
		if got, err := open(wrapped); err != nil || !bytes.Equal(got, material) {
			t.Errorf("mechanism %#x wrapped %q, %v", m.kind, got, err)
		}
		if got := c.value(s, c.must("C_UnwrapKey", s, m, with, wrapped, readable)[0].(uint64), ck.CKA_VALUE); !bytes.Equal(got, material) {
			t.Errorf("mechanism %#x unwrapped %q", m.kind, got)
		}
		wrapped[0]++
		c.refused(ck.CKR_WRAPPED_KEY_INVALID, "C_UnwrapKey", s, m, with, wrapped, readable)
	}
	for kind, padding := range map[ck.MechanismType]aeskw.Padding{
		ck.CKM_AES_KEY_WRAP: aeskw.None, ck.CKM_AES_KEY_WRAP_PAD: aeskw.Zeros, ck.CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD: aeskw.None,
		ck.CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD: aeskw.PKCS5, ck.CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD: aeskw.Zeros,
	} {
		check(mechanism{kind, []any{[]byte{}}}, func(wrapped []byte) ([]byte, error) { return aeskw.Unwrap(block, wrapped, padding) })
		c.refused(ck.CKR_MECHANISM_PARAM_INVALID, "C_WrapKey", s, mechanism{kind, []any{[]byte("other IV")}}, with, key, enough)
	}

	gcm, err := cipher.NewGCMWithRandomNonce(block) // also has the IV before the ciphertext
	if err != nil {
		t.Fatal(err)
	}
	aad := []byte("context")
	open := func(sealed []byte) ([]byte, error) { return gcm.Open(nil, nil, sealed, aad) }
	prepends := mechanism{ck.CKM_CLOUDHSM_AES_GCM, []any{[]byte{}, 0, aad, 128}}
	check(prepends, open)
	c.must("C_EncryptInit", s, prepends, with)
	sealed := c.must("C_Encrypt", s, material, enough)[0].([]byte)
	c.must("C_DecryptInit", s, prepends, with)
	if got, err := open(sealed); err != nil || !bytes.Equal(got, material) || !bytes.Equal(c.must("C_Decrypt", s, sealed, enough)[0].([]byte), material) {
		t.Errorf("encrypted %q, %v, or decrypted something else", got, err)
	}
	// p11-kit would lose the HSM's IV.
	c.refused(ck.CKR_MECHANISM_PARAM_INVALID, "C_WrapKey", s, mechanism{ck.CKM_AES_GCM, []any{make([]byte, 12), 0, aad, 128}}, with, key, enough)
}
