package pkcs11_test

import (
	"context"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/token"
)

func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	os.Exit(m.Run())
}

const (
	readOnly  = ck.CKF_SERIAL_SESSION
	readWrite = ck.CKF_SERIAL_SESSION | ck.CKF_RW_SESSION
	enough    = room(4096)
)

// slotOf returns a cluster as a slot. Tests of faults change its connection.
func slotOf(c *hsmtest.Cluster, change ...func(token.HSMs) token.HSMs) token.Cluster {
	return token.Cluster{ClusterID: c.ID, Label: "hsm1", Model: "hsm2m.medium", Connect: func(context.Context, time.Time) (token.HSMs, error) {
		var hsms token.HSMs = c.Client()
		for _, f := range change {
			hsms = f(hsms)
		}
		return hsms, nil
	}}
}

func (c *client) open(flags int) uint64 {
	c.t.Helper()
	return c.must("C_OpenSession", 0, flags)[0].(uint64)
}

// login opens a session and logs in.
func (c *client) login(user string) uint64 {
	c.t.Helper()
	s := c.open(readWrite)
	c.must("C_Login", s, ck.CKU_USER, user+":"+hsmtest.UserPassword)
	return s
}

// find returns the handles of objects.
func (c *client) find(s uint64, what template) []uint64 {
	c.t.Helper()
	c.must("C_FindObjectsInit", s, what)
	found := c.must("C_FindObjects", s, room(100))[0].([]uint64)
	c.must("C_FindObjectsFinal", s)
	return found
}

// value returns the value of an attribute.
func (c *client) value(s, object uint64, a ck.AttributeType) []byte {
	c.t.Helper()
	value, _ := c.must("C_GetAttributeValue", s, object, query{{a, uint32(enough)}})[0].(template)[0].value.([]byte)
	return value
}

func (c *client) generateRSA(s uint64, label string, token bool) (public, private uint64) {
	c.t.Helper()
	pair := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_RSA_PKCS_KEY_PAIR_GEN}, template{
		{ck.CKA_LABEL, label}, {ck.CKA_TOKEN, token}, {ck.CKA_MODULUS_BITS, 2048}, {ck.CKA_PUBLIC_EXPONENT, []byte{1, 0, 1}}, {ck.CKA_VERIFY, true},
		{ck.CKA_ENCRYPT, true}, {ck.CKA_PRIVATE, false}, {ck.CKA_VERIFY_RECOVER, true},
	}, template{
		{ck.CKA_LABEL, label}, {ck.CKA_TOKEN, token}, {ck.CKA_SIGN, true}, {ck.CKA_DECRYPT, true}, {ck.CKA_SENSITIVE, false}, {ck.CKA_SIGN_RECOVER, true},
	})
	return pair[0].(uint64), pair[1].(uint64)
}

var p256 = []byte{6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7} // the object identifier of the curve

func (c *client) generateEC(s uint64, label string, token bool) (public, private uint64) {
	c.t.Helper()
	pair := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_EC_KEY_PAIR_GEN}, template{
		{ck.CKA_LABEL, label}, {ck.CKA_TOKEN, token}, {ck.CKA_EC_PARAMS, p256}, {ck.CKA_VERIFY, true},
	}, template{{ck.CKA_LABEL, label}, {ck.CKA_TOKEN, token}, {ck.CKA_SIGN, true}})
	return pair[0].(uint64), pair[1].(uint64)
}

// hashes are the numbers of hash functions: digest, mask, and mechanisms with PKCS #1 v1.5, PSS and ECDSA.
var hashes = []struct {
	hash              crypto.Hash
	digest            ck.MechanismType
	mask              int
	pkcs1, pss, ecdsa ck.MechanismType
}{
	{crypto.SHA1, ck.CKM_SHA_1, ck.CKG_MGF1_SHA1, ck.CKM_SHA1_RSA_PKCS, ck.CKM_SHA1_RSA_PKCS_PSS, ck.CKM_ECDSA_SHA1},
	{crypto.SHA224, ck.CKM_SHA224, ck.CKG_MGF1_SHA224, ck.CKM_SHA224_RSA_PKCS, ck.CKM_SHA224_RSA_PKCS_PSS, ck.CKM_ECDSA_SHA224},
	{crypto.SHA256, ck.CKM_SHA256, ck.CKG_MGF1_SHA256, ck.CKM_SHA256_RSA_PKCS, ck.CKM_SHA256_RSA_PKCS_PSS, ck.CKM_ECDSA_SHA256},
	{crypto.SHA384, ck.CKM_SHA384, ck.CKG_MGF1_SHA384, ck.CKM_SHA384_RSA_PKCS, ck.CKM_SHA384_RSA_PKCS_PSS, ck.CKM_ECDSA_SHA384},
	{crypto.SHA512, ck.CKM_SHA512, ck.CKG_MGF1_SHA512, ck.CKM_SHA512_RSA_PKCS, ck.CKM_SHA512_RSA_PKCS_PSS, ck.CKM_ECDSA_SHA512},
}

// TestPrograms lets programs with each version of the protocol use the HSMs of one cluster, as the subtests say.
func TestPrograms(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice", "bob", "carol", "dave")
	slot := slotOf(cluster)
	t.Run("signatures", func(t *testing.T) {
		t.Parallel()
		for version := range byte(3) {
			testSignatures(t, newClient(t, version, slot))
		}
	})
	t.Run("ciphers", func(t *testing.T) {
		t.Parallel()
		for _, version := range []byte{1, 2} {
			testCiphers(t, newClient(t, version, slot))
		}
	})
	t.Run("secrets", func(t *testing.T) { t.Parallel(); testSecrets(t, newClient(t, 0, slot), newClient(t, 2, slot)) })
	t.Run("operations", func(t *testing.T) { t.Parallel(); testOperations(t, newClient(t, 2, slot)) })
	t.Run("attributes", func(t *testing.T) { t.Parallel(); testAttributes(t, newClient(t, 0, slot)) })
	t.Run("objects", func(t *testing.T) { t.Parallel(); testObjects(t, newClient(t, 2, slot), newClient(t, 2, slot)) })
	t.Run("public", func(t *testing.T) { t.Parallel(); testPublicObjects(t, cluster) })
	t.Run("points", func(t *testing.T) { t.Parallel(); testPoints(t, newClient(t, 2, slot)) })
	t.Run("logins", func(t *testing.T) { t.Parallel(); testLogins(t, newClient(t, 1, slot)) })
	t.Run("faults", func(t *testing.T) { t.Parallel(); testFaults(t, cluster) })
}

// TestSignal checks that a signal, even an early one, does not end the process before the program is idle.
func TestSignal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, signal := context.WithCancel(t.Context())
		signal()
		c := newClientUntil(ctx, t, 2, token.Cluster{ClusterID: "cluster-aaaaaaaaaaa"})
		for range 10 {
			time.Sleep(2 * time.Second)
			c.must("C_OpenSession", 0, readOnly)
		}
		<-c.ended
	})
}

// TestAwayHSMs checks how long calls wait for HSMs that do not answer.
func TestAwayHSMs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, 2, token.Cluster{Connect: func(_ context.Context, until time.Time) (token.HSMs, error) {
			time.Sleep(time.Until(until))
			return nil, hsmclient.ErrUnreachable
		}})
		start, s := time.Now(), c.open(readOnly)
		c.refused(ck.CKR_DEVICE_ERROR, "C_FindObjectsInit", s, template{})
		if waited := time.Since(start); waited != 0 {
			t.Errorf("a search without a login waited for %v", waited)
		}
		c.refused(ck.CKR_DEVICE_ERROR, "C_Login", s, ck.CKU_USER, "alice:"+hsmtest.UserPassword)
		if waited := time.Since(start); waited != 10*time.Second {
			t.Errorf("a login waited for %v", waited)
		}
	})
}

// testSignatures checks the signatures of all mechanisms with Go's own cryptography.
func testSignatures(t *testing.T, c *client) {
	s := c.login("alice")
	public, private := c.generateRSA(s, "signatures", false)
	ecPublic, ecPrivate := c.generateEC(s, "signatures", false)
	parsed, err := x509.ParsePKIXPublicKey(c.value(s, public, ck.CKA_PUBLIC_KEY_INFO))
	if err != nil {
		t.Fatal(err)
	}
	rsaKey := parsed.(*rsa.PublicKey)
	parsed, err = x509.ParsePKIXPublicKey(c.value(s, ecPrivate, ck.CKA_PUBLIC_KEY_INFO))
	if err != nil {
		t.Fatal(err)
	}
	ecKey := parsed.(*ecdsa.PublicKey)
	validEC := func(digest, signature []byte) bool {
		return ecdsa.Verify(ecKey, digest, new(big.Int).SetBytes(signature[:32]), new(big.Int).SetBytes(signature[32:]))
	}
	message := make([]byte, 100_000) // more than an HSM accepts
	_, _ = rand.Read(message)
	for _, h := range hashes {
		hashed := h.hash.New()
		hashed.Write(message)
		digest := hashed.Sum(nil)
		pss := []any{int(h.digest), h.mask, 20}
		options := &rsa.PSSOptions{SaltLength: 20}
		for _, how := range []struct {
			mechanism mechanism
			data      []byte
			public    uint64
			private   uint64
			valid     func(signature []byte) bool
		}{
			{mechanism{h.pkcs1, nil}, message, public, private, func(s []byte) bool { return rsa.VerifyPKCS1v15(rsaKey, h.hash, digest, s) == nil }},
			{mechanism{h.pss, pss}, message, public, private, func(s []byte) bool { return rsa.VerifyPSS(rsaKey, h.hash, digest, s, options) == nil }},
			{
				mechanism{ck.CKM_RSA_PKCS_PSS, pss}, digest, public, private,
				func(s []byte) bool { return rsa.VerifyPSS(rsaKey, h.hash, digest, s, options) == nil },
			},
			{mechanism{h.ecdsa, nil}, message, ecPublic, ecPrivate, func(s []byte) bool { return validEC(digest, s) }},
			{mechanism{ck.CKM_ECDSA, nil}, digest, ecPublic, ecPrivate, func(s []byte) bool { return validEC(digest, s) }},
		} {
			name := fmt.Sprintf("version %d, mechanism 0x%x with %v", c.version, uint64(how.mechanism.kind), h.hash)
			c.must("C_SignInit", s, how.mechanism, how.private)
			for part := range slices.Chunk(how.data, 33_333) {
				c.must("C_SignUpdate", s, part)
			}
			signature := c.must("C_SignFinal", s, enough)[0].([]byte)
			if !how.valid(signature) {
				t.Errorf("%s: the signature is wrong", name)
			}
			c.must("C_VerifyInit", s, how.mechanism, how.public)
			c.must("C_Verify", s, how.data, signature)
			signature[9] ^= 1
			c.must("C_VerifyInit", s, how.mechanism, how.public)
			c.refused(ck.CKR_SIGNATURE_INVALID, "C_Verify", s, how.data, signature)
		}
		c.must("C_DigestInit", s, mechanism{kind: h.digest})
		if got := c.must("C_Digest", s, message, enough)[0].([]byte); string(got) != string(digest) {
			t.Errorf("%v: the digest is wrong", h.hash)
		}
	}
	c.must("C_CloseSession", s)
}

// testCiphers encrypts in parts of all lengths, and compares the result with Go's own cryptography.
func testCiphers(t *testing.T, c *client) {
	s := c.login("alice")
	material, iv := make([]byte, 32), make([]byte, 16)
	_, _ = rand.Read(material)
	iv[15], iv[14] = 0xff, 0xff // the counter carries
	key := c.must("C_CreateObject", s, template{
		{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_AES}, {ck.CKA_VALUE, material}, {ck.CKA_ENCRYPT, true}, {ck.CKA_DECRYPT, true},
	})[0].(uint64)
	block, err := aes.NewCipher(material)
	if err != nil {
		t.Fatal(err)
	}
	text := make([]byte, 50_000-50_000%16)
	_, _ = rand.Read(text)
	for _, mode := range []struct {
		mechanism mechanism
		encrypt   func(to, from []byte)
	}{
		{mechanism{ck.CKM_AES_CBC, []any{iv}}, cipher.NewCBCEncrypter(block, iv).CryptBlocks},
		{mechanism{ck.CKM_AES_CTR, []any{128, iv}}, cipher.NewCTR(block, iv).XORKeyStream},
		{mechanism{ck.CKM_AES_ECB, nil}, func(to, from []byte) {
			for i := 0; i < len(from); i += 16 {
				block.Encrypt(to[i:], from[i:])
			}
		}},
		{mechanism{ck.CKM_AES_CBC_PAD, []any{iv}}, func(to, from []byte) {
			cipher.NewCBCEncrypter(block, iv).CryptBlocks(to, from)
		}},
	} {
		want := make([]byte, len(text))
		mode.encrypt(want, text)
		c.must("C_EncryptInit", s, mode.mechanism, key)
		encrypted := c.inParts("C_Encrypt", s, text, 1, 15, 16, 17, 40_000)
		if string(encrypted[:len(want)]) != string(want) {
			t.Errorf("mechanism 0x%x: the ciphertext is wrong", uint64(mode.mechanism.kind))
		}
		c.must("C_DecryptInit", s, mode.mechanism, key)
		if got := c.inParts("C_Decrypt", s, encrypted, 32, 3, 20_000); string(got) != string(text) {
			t.Errorf("mechanism 0x%x: the plaintext is wrong", uint64(mode.mechanism.kind))
		}
	}

	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	nonce, aad := iv[:12], []byte("context")
	parameter := mechanism{ck.CKM_AES_GCM, []any{nonce, 96, aad, 128}}
	c.must("C_DecryptInit", s, parameter, key)
	if got := c.must("C_Decrypt", s, gcm.Seal(nil, nonce, text[:1000], aad), enough)[0].([]byte); string(got) != string(text[:1000]) {
		t.Error("AES-GCM: the plaintext is wrong")
	}
	c.refused(ck.CKR_MECHANISM_PARAM_INVALID, "C_EncryptInit", s, parameter, key) // in FIPS mode, the HSM chooses the IV

	public, private := c.generateRSA(s, "ciphers", false)
	for _, h := range hashes {
		oaep := mechanism{ck.CKM_RSA_PKCS_OAEP, []any{int(h.digest), h.mask, ck.CKZ_DATA_SPECIFIED, []byte("label")}}
		c.must("C_EncryptInit", s, oaep, public)
		sealed := c.must("C_Encrypt", s, "secret", enough)[0].([]byte)
		c.must("C_DecryptInit", s, oaep, private)
		if got := c.must("C_Decrypt", s, sealed, room(6))[0]; string(got.([]byte)) != "secret" {
			t.Errorf("OAEP with %v: %v", h.hash, got)
		}
	}
	c.refused(ck.CKR_MECHANISM_INVALID, "C_EncryptInit", s, mechanism{kind: ck.CKM_RSA_PKCS}, public) // the HSMs are in FIPS mode
	c.must("C_CloseSession", s)
}

// inParts gives data to an operation in parts of these lengths, and the rest at last.
func (c *client) inParts(name string, s uint64, data []byte, lengths ...int) (out []byte) {
	c.t.Helper()
	for _, n := range lengths {
		out = append(out, c.must(name+"Update", s, data[:n], room(1<<20))[0].([]byte)...)
		data = data[n:]
	}
	out = append(out, c.must(name+"Update", s, data, room(1<<20))[0].([]byte)...)
	return append(out, c.must(name+"Final", s, room(1<<20))[0].([]byte)...)
}

// testSecrets uses secret keys, and certificates, which are none: another program sees them without a login.
func testSecrets(t *testing.T, c, other *client) {
	s := c.login("alice")
	material := []byte("twenty bytes of data")
	secret := func(attributes ...attribute) uint64 {
		t.Helper()
		return c.must("C_CreateObject", s, append(template{
			{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_GENERIC_SECRET}, {ck.CKA_VALUE, material},
		}, attributes...))[0].(uint64)
	}
	signer, verifier := secret(attribute{ck.CKA_SIGN, true}), secret(attribute{ck.CKA_VERIFY, true}, attribute{ck.CKA_SENSITIVE, false})
	for hash, kind := range map[crypto.Hash]ck.MechanismType{
		crypto.SHA1: ck.CKM_SHA_1_HMAC, crypto.SHA224: ck.CKM_SHA224_HMAC, crypto.SHA256: ck.CKM_SHA256_HMAC, crypto.SHA384: ck.CKM_SHA384_HMAC,
		crypto.SHA512: ck.CKM_SHA512_HMAC,
	} {
		how, want := mechanism{kind: kind}, hmac.New(hash.New, material)
		want.Write([]byte("text"))
		c.must("C_SignInit", s, how, signer)
		mac := c.must("C_Sign", s, "text", enough)[0].([]byte)
		if !hmac.Equal(mac, want.Sum(nil)) {
			t.Errorf("HMAC with %v: %x", hash, mac)
		}
		c.must("C_VerifyInit", s, how, verifier)
		c.must("C_Verify", s, "text", mac)
		c.must("C_VerifyInit", s, how, verifier)
		c.refused(ck.CKR_SIGNATURE_INVALID, "C_Verify", s, "another text", mac)
		c.refused(ck.CKR_KEY_FUNCTION_NOT_PERMITTED, "C_SignInit", s, how, verifier)
	}
	if value := c.value(s, verifier, ck.CKA_VALUE); string(value) != string(material) {
		t.Errorf("the value of a key that is not sensitive: %q", value)
	}
	if value := c.value(s, signer, ck.CKA_VALUE); value != nil {
		t.Errorf("the value of a sensitive key: %q", value)
	}

	wrapping := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_RSA_PKCS_KEY_PAIR_GEN},
		template{{ck.CKA_MODULUS_BITS, 2048}, {ck.CKA_WRAP, true}}, template{{ck.CKA_UNWRAP, true}})
	oaep := mechanism{ck.CKM_RSA_PKCS_OAEP, []any{int(ck.CKM_SHA256), ck.CKG_MGF1_SHA256, ck.CKZ_DATA_SPECIFIED, []byte{}}}
	wrapped := c.must("C_WrapKey", s, oaep, wrapping[0], signer, enough)[0]
	unwrapped := c.must("C_UnwrapKey", s, oaep, wrapping[1], wrapped, template{
		{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_GENERIC_SECRET}, {ck.CKA_SENSITIVE, false}, {ck.CKA_EXTRACTABLE, true},
	})[0].(uint64)
	if value := c.value(s, unwrapped, ck.CKA_VALUE); string(value) != string(material) {
		t.Errorf("the unwrapped key: %q", value)
	}
	fixed := secret(attribute{ck.CKA_EXTRACTABLE, false})
	c.refused(ck.CKR_KEY_UNEXTRACTABLE, "C_WrapKey", s, oaep, wrapping[0], fixed, enough)

	testDerivation(t, c, s)
	deriving := other.login("alice")
	testDerivation(t, other, deriving)
	other.must("C_CloseSession", deriving)

	server := hsmtest.UntrustedServer(t).Leaf
	stored := c.must("C_CreateObject", s, template{
		{ck.CKA_CLASS, ck.CKO_CERTIFICATE}, {ck.CKA_CERTIFICATE_TYPE, ck.CKC_X_509}, {ck.CKA_TOKEN, true}, {ck.CKA_LABEL, "server"},
		{ck.CKA_SUBJECT, server.RawSubject}, {ck.CKA_VALUE, server.Raw},
	})[0].(uint64)
	reader := other.open(readOnly)
	if found := other.find(reader, template{}); !slices.Contains(found, stored) {
		t.Errorf("without a login, a program finds %x, not %x", found, stored)
	}
	if value := other.value(reader, stored, ck.CKA_VALUE); string(value) != string(server.Raw) {
		t.Errorf("the certificate: %x", value)
	}
	if subject := other.value(reader, stored, ck.CKA_SUBJECT); string(subject) != string(server.RawSubject) {
		t.Errorf("its subject: %x", subject)
	}
}

// testDerivation derives keys from a pair in the HSMs and one of Go.
func testDerivation(t *testing.T, c *client, s uint64) {
	t.Helper()
	pair := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_EC_KEY_PAIR_GEN}, template{{ck.CKA_EC_PARAMS, p256}}, template{{ck.CKA_DERIVE, true}})
	parsed, err := x509.ParsePKIXPublicKey(c.value(s, pair[0].(uint64), ck.CKA_PUBLIC_KEY_INFO))
	if err != nil {
		t.Fatal(err)
	}
	public, err := parsed.(*ecdsa.PublicKey).ECDH()
	if err != nil {
		t.Fatal(err)
	}
	private, err := ecdh.P256().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	shared, err := private.ECDH(public)
	if err != nil {
		t.Fatal(err)
	}
	derived := sha256.Sum256(append(append(shared, 0, 0, 0, 1), "info"...)) // ANSI X9.63
	for kdf, want := range map[int][]byte{ck.CKD_NULL: shared[16:], ck.CKD_SHA256_KDF: derived[:16]} {
		how := mechanism{ck.CKM_ECDH1_DERIVE, []any{kdf, []byte("info"), private.PublicKey().Bytes()}}
		results := c.must("C_DeriveKey", s, how, pair[1], template{
			{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_AES}, {ck.CKA_VALUE_LEN, 16}, {ck.CKA_SENSITIVE, false},
		})
		if got := c.value(s, results[len(results)-1].(uint64), ck.CKA_VALUE); string(got) != string(want) {
			t.Errorf("version %d, key derivation function %d: %x instead of %x", c.version, kdf, got, want)
		}
	}

	p224 := []byte{6, 5, 0x2b, 0x81, 4, 0, 33}
	secp256k1 := []byte{6, 5, 0x2b, 0x81, 4, 0, 10}
	for _, curve := range [][]byte{p224, secp256k1} {
		pair := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_EC_KEY_PAIR_GEN},
			template{{ck.CKA_EC_PARAMS, curve}}, template{{ck.CKA_DERIVE, true}})
		point := c.value(s, pair[0].(uint64), ck.CKA_EC_POINT)
		how := mechanism{ck.CKM_ECDH1_DERIVE, []any{ck.CKD_NULL, []byte{}, point}}
		c.refused(ck.CKR_CURVE_NOT_SUPPORTED, "C_DeriveKey", s, how, pair[1],
			template{{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_AES}, {ck.CKA_VALUE_LEN, 16}})
	}
}

// testOperations checks when operations begin and end.
func testOperations(t *testing.T, c *client) {
	s := c.login("alice")
	_, private := c.generateRSA(s, "operations", false)
	how := mechanism{kind: ck.CKM_SHA256_RSA_PKCS}
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_Sign", s, "text", enough)
	c.must("C_SignInit", s, how, private)
	c.refused(ck.CKR_OPERATION_ACTIVE, "C_SignInit", s, how, private)
	for _, tooSmall := range []room{0, 255} {
		if n := c.must("C_Sign", s, "text", tooSmall)[0]; n != 256 {
			t.Errorf("the length for a buffer of %d bytes: %v", tooSmall, n)
		}
	}
	c.must("C_Sign", s, "text", room(256))
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_Sign", s, "text", enough)

	c.must("C_SignInit", s, mechanism{kind: ck.CKM_RSA_PKCS}, private)
	c.refused(ck.CKR_DATA_LEN_RANGE, "C_Sign", s, make([]byte, 250), enough)
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_Sign", s, "text", enough)

	c.must("C_SignInit", s, how, private)
	c.must("C_SignInit", s, noMechanism{}, private)
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_Sign", s, "text", enough)

	c.refused(ck.CKR_KEY_HANDLE_INVALID, "C_SignInit", s, how, 12345)
	c.refused(ck.CKR_KEY_TYPE_INCONSISTENT, "C_SignInit", s, mechanism{kind: ck.CKM_ECDSA}, private)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_SignInit", s, mechanism{kind: 0x210}, private)
	c.refused(ck.CKR_MECHANISM_PARAM_INVALID, "C_SignInit", s,
		mechanism{ck.CKM_RSA_PKCS_PSS, []any{int(ck.CKM_SHA256), ck.CKG_MGF1_SHA1, 20}}, private)
	c.refused(ck.CKR_SESSION_HANDLE_INVALID, "C_SignInit", s+100, how, private)
	if random := c.must("C_GenerateRandom", s, room(40))[0].([]byte); len(random) != 40 || string(random) == string(make([]byte, 40)) {
		t.Errorf("random bytes: %x", random)
	}
}

// testAttributes reads ten attributes, of which one is unknown and one sensitive.
func testAttributes(t *testing.T, c *client) {
	s := c.login("bob")
	_, private := c.generateRSA(s, "web", true)
	all := query{
		{ck.CKA_CLASS, 8}, {ck.CKA_KEY_TYPE, 8}, {ck.CKA_LABEL, 100}, {ck.CKA_PRIVATE_EXPONENT, 4096}, {ck.CKA_MODULUS, 4096}, {0x7fff, 100},
		{ck.CKA_PUBLIC_EXPONENT, 3}, {ck.CKA_SIGN, 1}, {ck.CKA_TOKEN, 1}, {ck.CKA_ID, 0},
	}
	result := c.must("C_GetAttributeValue", s, private, all)
	for i, a := range result[0].(template) {
		missing := i == 3 || i == 5
		if a.kind != all[i].attribute || (a.value == nil) != missing {
			t.Errorf("attribute %d: %+v", i, a)
		}
	}
	if code := ck.Error(result[1].(uint64)); code != ck.CKR_ATTRIBUTE_SENSITIVE {
		t.Errorf("return code %v", code)
	}
	result = c.must("C_GetAttributeValue", s, private, query{{ck.CKA_LABEL, 2}, {ck.CKA_SIGN, 1}})
	if values := result[0].(template); values[0].value != nil || values[1].value == nil || ck.Error(result[1].(uint64)) != ck.CKR_BUFFER_TOO_SMALL {
		t.Errorf("with a small buffer: %+v", result)
	}
}

// testObjects makes, finds, copies and changes objects. other is another program of the same user.
func testObjects(t *testing.T, c, other *client) {
	s, viewer := c.login("dave"), other.login("dave")
	public, private := c.generateEC(s, "objects", true)
	byLabel := template{{ck.CKA_LABEL, "objects"}, {ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}, {ck.CKA_SIGN, true}}
	if found := other.find(viewer, byLabel); !slices.Equal(found, []uint64{private}) {
		t.Errorf("another program finds %x instead of %x", found, private)
	}
	how := mechanism{kind: ck.CKM_ECDSA_SHA256}
	sign := func(c *client, s, private, public uint64) {
		t.Helper()
		c.must("C_SignInit", s, how, private)
		signature := c.must("C_Sign", s, "text", enough)[0]
		c.must("C_VerifyInit", s, how, public)
		c.must("C_Verify", s, "text", signature)
	}
	sign(other, viewer, private, public)

	_, temporary := c.generateEC(s, "temporary", false)
	if found := other.find(viewer, template{{ck.CKA_LABEL, "temporary"}}); len(found) > 0 || temporary>>63 != 1 {
		t.Errorf("session key %x; another program finds %x", temporary, found)
	}
	c.must("C_SetAttributeValue", s, temporary, template{{ck.CKA_LABEL, "renamed"}})
	if label := c.value(s, temporary, ck.CKA_LABEL); string(label) != "renamed" {
		t.Errorf("the new label of a session key is %q", label)
	}
	kept := c.must("C_CopyObject", s, temporary, template{{ck.CKA_TOKEN, true}, {ck.CKA_LABEL, "kept"}, {ck.CKA_EXTRACTABLE, false}})[0].(uint64)
	c.refused(ck.CKR_TEMPLATE_INCONSISTENT, "C_CopyObject", s, kept, template{{ck.CKA_EXTRACTABLE, true}})
	if found := other.find(viewer, template{{ck.CKA_LABEL, "kept"}}); !slices.Equal(found, []uint64{kept}) {
		t.Errorf("the copy of a session key: %x instead of %x", found, kept)
	}

	testImports(t, c, s)

	// A public session key, such as OpenSSL creates, needs no HSM and no login.
	stranger := c.open(readOnly)
	imported := c.must("C_CreateObject", stranger, template{
		{ck.CKA_CLASS, ck.CKO_PUBLIC_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_EC}, {ck.CKA_EC_PARAMS, c.value(s, public, ck.CKA_EC_PARAMS)},
		{ck.CKA_EC_POINT, c.value(s, public, ck.CKA_EC_POINT)},
	})[0].(uint64)
	sign(c, s, private, imported)
	c.refused(ck.CKR_ATTRIBUTE_READ_ONLY, "C_SetAttributeValue", s, imported, template{{ck.CKA_TRUSTED, true}})
	for _, key := range []uint64{imported, kept} { // the same rules hold in this process and in the HSMs
		c.must("C_SetAttributeValue", s, key, template{{ck.CKA_MODIFIABLE, false}})
		c.refused(ck.CKR_TEMPLATE_INCONSISTENT, "C_CopyObject", s, key, template{{ck.CKA_MODIFIABLE, true}})
		for _, token := range []bool{false, true} {
			frozen := c.must("C_CopyObject", s, key, template{{ck.CKA_LABEL, "frozen"}, {ck.CKA_TOKEN, token}})[0]
			c.refused(ck.CKR_TEMPLATE_INCONSISTENT, "C_CopyObject", s, frozen, template{{ck.CKA_DERIVE, true}})
			c.must("C_DestroyObject", s, frozen)
		}
	}
	c.must("C_CloseSession", stranger)
	c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_DestroyObject", s, imported)

	c.must("C_SetAttributeValue", s, private, template{{ck.CKA_LABEL, "renamed"}, {ck.CKA_ID, []byte{7}}, {ck.CKA_SIGN, false}})
	if label := c.value(s, private, ck.CKA_LABEL); string(label) != "renamed" {
		t.Errorf("the new label is %q", label)
	}
	c.refused(ck.CKR_KEY_FUNCTION_NOT_PERMITTED, "C_SignInit", s, how, private)
	c.refused(ck.CKR_ATTRIBUTE_READ_ONLY, "C_SetAttributeValue", s, private, template{{ck.CKA_EXTRACTABLE, false}})
	c.refused(ck.CKR_ATTRIBUTE_READ_ONLY, "C_SetAttributeValue", s, private, template{{ck.CKA_LOCAL, false}})
	c.must("C_SetAttributeValue", s, private, template{{ck.CKA_DESTROYABLE, []byte{0}}})
	c.refused(ck.CKR_ACTION_PROHIBITED, "C_DestroyObject", s, private)
	c.must("C_DestroyObject", s, public)
	c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_DestroyObject", s, public)

	reader := c.open(readOnly)
	c.refused(ck.CKR_SESSION_READ_ONLY, "C_DestroyObject", reader, kept)
	secret := mechanism{kind: ck.CKM_AES_KEY_GEN}
	c.refused(ck.CKR_SESSION_READ_ONLY, "C_GenerateKey", reader, secret, template{{ck.CKA_TOKEN, true}, {ck.CKA_VALUE_LEN, 32}})
	c.refused(ck.CKR_TEMPLATE_INCOMPLETE, "C_GenerateKey", s, secret, template{})
	c.refused(ck.CKR_ATTRIBUTE_READ_ONLY, "C_GenerateKey", s, secret, template{{ck.CKA_VALUE_LEN, 32}, {ck.CKA_LOCAL, true}})
	c.refused(ck.CKR_TEMPLATE_INCONSISTENT, "C_GenerateKey", s, secret, template{{ck.CKA_VALUE_LEN, 32}, {0x7fff, []byte{1}}})
	own := c.must("C_GenerateKey", reader, secret, template{{ck.CKA_VALUE_LEN, 32}})[0]
	c.refused(ck.CKR_SESSION_READ_ONLY, "C_SetAttributeValue", reader, own, template{{ck.CKA_TOKEN, true}})
	promoted := c.must("C_GenerateKey", reader, secret, template{{ck.CKA_VALUE_LEN, 32}, {ck.CKA_LABEL, "promoted"}})[0]
	c.must("C_SetAttributeValue", s, promoted, template{{ck.CKA_TOKEN, true}})
	c.must("C_CloseSession", reader)
	c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_DestroyObject", s, own) // it ended with its session
	if found := other.find(viewer, template{{ck.CKA_LABEL, "promoted"}}); len(found) != 1 {
		t.Error("a key that became a token key ended with its session")
	}
}

// testImports signs with private keys that were made elsewhere. Nobody can read them again.
func testImports(t *testing.T, c *client, s uint64) {
	t.Helper()
	digest := sha256.Sum256([]byte("text"))
	imported := func(private template) (uint64, []byte) {
		t.Helper()
		key := c.must("C_CreateObject", s, append(template{{ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}, {ck.CKA_SIGN, true}, {ck.CKA_SENSITIVE, false}}, private...))[0].(uint64)
		how := mechanism{kind: ck.CKM_ECDSA}
		if private[0].value == ck.CKK_RSA {
			how.kind = ck.CKM_SHA256_RSA_PKCS
		}
		c.must("C_SignInit", s, how, key)
		if how.kind == ck.CKM_ECDSA {
			return key, c.must("C_Sign", s, digest[:], enough)[0].([]byte)
		}
		return key, c.must("C_Sign", s, "text", enough)[0].([]byte)
	}
	for _, curve := range []struct {
		elliptic.Curve
		oid []byte
	}{{elliptic.P256(), p256}, {elliptic.P521(), []byte{6, 5, 0x2b, 0x81, 4, 0, 0x23}}} {
		k, err := ecdsa.GenerateKey(curve.Curve, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		scalar, err := k.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		key, signature := imported(template{
			{ck.CKA_KEY_TYPE, ck.CKK_EC}, {ck.CKA_EC_PARAMS, curve.oid}, {ck.CKA_VALUE, new(big.Int).SetBytes(scalar).Bytes()}, // as Java sends it
		})
		half := len(signature) / 2
		if !ecdsa.Verify(&k.PublicKey, digest[:], new(big.Int).SetBytes(signature[:half]), new(big.Int).SetBytes(signature[half:])) {
			t.Errorf("%s: the signature is wrong", curve.Params().Name)
		}
		if value := c.value(s, key, ck.CKA_VALUE); value != nil {
			t.Errorf("%s: the private key can be read", curve.Params().Name)
		}
	}
	k, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	_, signature := imported(template{
		{ck.CKA_KEY_TYPE, ck.CKK_RSA}, {ck.CKA_MODULUS, k.N.Bytes()}, {ck.CKA_PUBLIC_EXPONENT, []byte{1, 0, 1}}, {ck.CKA_PRIVATE_EXPONENT, k.D.Bytes()},
		{ck.CKA_PRIME_1, k.Primes[0].Bytes()}, {ck.CKA_PRIME_2, k.Primes[1].Bytes()},
	})
	if err := rsa.VerifyPKCS1v15(&k.PublicKey, crypto.SHA256, digest[:], signature); err != nil {
		t.Error(err)
	}
}

// testLogins checks what a user sees before, during and after a login, and that no message shows a password.
func testLogins(t *testing.T, c *client) {
	s := c.open(readWrite)
	rsa := mechanism{kind: ck.CKM_SHA256_RSA_PKCS}
	c.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_SignInit", s, rsa, 1)
	c.refused(ck.CKR_USER_TYPE_INVALID, "C_Login", s, ck.CKU_SO, "admin:"+hsmtest.AdminPassword)
	c.refused(ck.CKR_PIN_INCORRECT, "C_Login", s, ck.CKU_USER, "no-colon-"+hsmtest.UserPassword)
	c.refused(ck.CKR_PIN_INCORRECT, "C_Login", s, ck.CKU_USER, "nobody:"+hsmtest.UserPassword)
	c.must("C_Login", s, ck.CKU_USER, "carol:"+hsmtest.UserPassword)
	c.refused(ck.CKR_USER_ALREADY_LOGGED_IN, "C_Login", s, ck.CKU_USER, "carol:"+hsmtest.UserPassword)

	public, private := c.generateRSA(s, "session", false)
	c.must("C_SignInit", s, rsa, private)
	c.must("C_Logout", s)
	c.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_Sign", s, "plaintext of a program", enough)
	c.must("C_Login", s, ck.CKU_USER, "carol:"+hsmtest.UserPassword)
	c.refused(ck.CKR_KEY_HANDLE_INVALID, "C_SignInit", s, rsa, private)
	if found := c.find(s, template{}); slices.Contains(found, public) || slices.Contains(found, private) {
		t.Errorf("session keys %x and %x after a logout: %x", public, private, found)
	}

	c.must("C_CloseSession", s) // the last one ends the login
	s = c.open(readWrite)
	for i := range hsmproto.MaxWrongPasswords {
		c.refused(ck.CKR_PIN_INCORRECT, "C_Login", s, ck.CKU_USER, fmt.Sprintf("carol:wrong-password-%d", i))
	}
	c.refused(ck.CKR_PIN_LOCKED, "C_Login", s, ck.CKU_USER, "carol:"+hsmtest.UserPassword)

	log := c.log.String()
	for _, secret := range []string{hsmtest.UserPassword, hsmtest.AdminPassword, "wrong-password", "plaintext"} {
		if strings.Contains(log, secret) {
			t.Errorf("a message contains %q:\n%s", secret, log)
		}
	}
	if !strings.Contains(log, "C_Login") || !strings.Contains(log, c.must("C_GetTokenInfo", 0)[3].(string)) {
		t.Errorf("no message names the function and the cluster:\n%s", log)
	}
}

// faulty are HSMs with faults. The functions are called instead of the HSMs' if they are not nil.
type faulty struct {
	token.HSMs
	sign func(token.HSMs, context.Context, hsmproto.CryptRequest) ([]byte, error)
	add  func(token.HSMs, context.Context, hsmproto.Addition) ([]hsmproto.Key, error)
	// hsms is the number of HSMs that have each key, if it is not 0.
	hsms int
	// electing is true until the first login, which HSMs refuse while they elect a leader.
	electing bool
}

func (f *faulty) Login(ctx context.Context, as hsmclient.Credentials) (hsmproto.LoginReply, error) {
	if f.electing {
		f.electing = false
		return hsmproto.LoginReply{}, &hsmproto.Error{Code: hsmproto.CodeUnavailable}
	}
	return f.HSMs.Login(ctx, as)
}

func (f *faulty) FindKeys(ctx context.Context, q hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	page, err := f.HSMs.FindKeys(ctx, q)
	for i := range page.Keys {
		if f.hsms > 0 {
			page.Keys[i].CoveredHsms = page.Keys[i].CoveredHsms[:f.hsms]
		}
	}
	return page, err
}

func (f *faulty) Sign(ctx context.Context, q hsmproto.CryptRequest) ([]byte, error) {
	return f.sign(f.HSMs, ctx, q)
}

func (f *faulty) AddKeys(ctx context.Context, q hsmproto.Addition) ([]hsmproto.Key, error) {
	return f.add(f.HSMs, ctx, q)
}

// testFaults checks that a panic, a lost answer and a slow HSM concern only the call that they happen to.
func testFaults(t *testing.T, cluster *hsmtest.Cluster) {
	f := &faulty{sign: token.HSMs.Sign, add: token.HSMs.AddKeys, electing: true}
	c := newClient(t, 2, slotOf(cluster, func(hsms token.HSMs) token.HSMs { f.HSMs = hsms; return f }))
	s := c.login("alice")
	_, private := c.generateEC(s, "faults", false)
	c.generateEC(s, "lasting", true)
	how := mechanism{kind: ck.CKM_ECDSA_SHA256}

	f.sign = func(token.HSMs, context.Context, hsmproto.CryptRequest) ([]byte, error) { panic("secret") }
	c.must("C_SignInit", s, how, private)
	c.refused(ck.CKR_GENERAL_ERROR, "C_Sign", s, "text", enough)
	if log := c.log.String(); strings.Contains(log, "secret") || !strings.Contains(log, "testFaults") {
		t.Errorf("the message has the cause, or not the place: %s", log)
	}

	waiting, answered := make(chan bool), make(chan bool)
	f.sign = func(hsms token.HSMs, ctx context.Context, q hsmproto.CryptRequest) ([]byte, error) {
		close(waiting)
		<-answered
		return hsms.Sign(ctx, q)
	}
	c.must("C_SignInit", s, how, private)
	done := make(chan error)
	go func() {
		_, err := c.call("C_Sign", s, "text", enough)
		done <- err
	}()
	<-waiting
	c.must("C_CloseSession", c.open(readOnly)) // another thread continues
	close(answered)
	if err := <-done; err != nil {
		t.Errorf("a slow signature: %v", err)
	}

	f.add = func(hsms token.HSMs, ctx context.Context, q hsmproto.Addition) ([]hsmproto.Key, error) {
		if _, err := hsms.AddKeys(ctx, q); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: the answer was lost", hsmclient.ErrAmbiguous)
	}
	f.hsms = 1
	c.must("C_SignInit", s, how, c.find(s, template{{ck.CKA_LABEL, "faults"}, {ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}})[0])
	c.must("C_SignInit", s, noMechanism{}, 0)
	lasting := template{{ck.CKA_LABEL, "lasting"}, {ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}}
	c.refused(ck.CKR_FUNCTION_FAILED, "C_SignInit", s, how, c.find(s, lasting)[0])
	for _, f.hsms = range []int{2, 1} { // the program continues when an HSM goes away
		c.must("C_SignInit", s, how, c.find(s, lasting)[0])
		c.must("C_SignInit", s, noMechanism{}, 0)
	}

	lost := template{{ck.CKA_LABEL, "lost"}, {ck.CKA_VALUE_LEN, 32}, {ck.CKA_TOKEN, true}}
	c.refused(ck.CKR_DEVICE_ERROR, "C_GenerateKey", s, mechanism{kind: ck.CKM_AES_KEY_GEN}, lost)
	if found := c.find(s, lost); len(found) != 1 {
		t.Errorf("after a lost answer, there are %d keys", len(found))
	}

	// A worker of a web server that starts while the HSMs are away logs in only once.
	slot := slotOf(cluster)
	connect, away := slot.Connect, true
	slot.Connect = func(ctx context.Context, until time.Time) (token.HSMs, error) {
		if away {
			return nil, hsmclient.ErrUnreachable
		}
		return connect(ctx, until)
	}
	worker := newClient(t, 2, slot)
	s = worker.open(readOnly)
	worker.refused(ck.CKR_DEVICE_ERROR, "C_Login", s, ck.CKU_USER, "alice:"+hsmtest.UserPassword)
	worker.refused(ck.CKR_DEVICE_ERROR, "C_FindObjectsInit", s, lost)
	away = false
	if found := worker.find(s, lost); len(found) != 1 {
		t.Errorf("after the HSMs' return, a worker finds %d keys", len(found))
	}
}
