package hsmkey_test

import (
	"bytes"
	"crypto"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"testing"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

func decode(t testing.TB, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func newKey(t testing.TB, keyType string, material []byte) hsmkey.Key {
	t.Helper()
	k, err := hsmkey.New(keyType, material)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// TestCMAC uses the examples in RFC 4493, section 4.
func TestCMAC(t *testing.T) {
	k := newKey(t, hsmproto.TypeAES, decode(t, "2b7e151628aed2a6abf7158809cf4f3c"))
	message := decode(t, "6bc1bee22e409f96e93d7e117393172aae2d8a571e03ac9c9eb76fac45af8e5130c81c46a35ce411e5fbc1191a0a52eff69f2445df4f9b17ad2b417be66c3710")
	for n, want := range map[int]string{
		0: "bb1d6929e95937287fa37d129b756746", 16: "070a16b46b4d4144f79bdd9dd04a287c",
		40: "dfa66747de9ae63030ca32611497c827", 64: "51f0bebf7e3b9d92fc49741779363cfe",
	} {
		got, err := k.Sign(nil, hsmproto.MechanismAESCMAC, nil, message[:n])
		if err != nil || hex.EncodeToString(got) != want {
			t.Errorf("%d bytes: %x, %v", n, got, err)
		}
	}
}

func TestHMAC(t *testing.T) {
	material, data := randomBytes(80), []byte("message")
	got, err := newKey(t, hsmproto.TypeGeneric, material).Sign(nil, hsmproto.MechanismHMAC+hsmproto.SHA256, nil, data)
	want := hmac.New(sha256.New, material)
	want.Write(data)
	if err != nil || !bytes.Equal(got, want.Sum(nil)) {
		t.Errorf("%x, %v", got, err)
	}
}

// digestInfo is the DigestInfo of SHA-256 without the digest (RFC 8017, section 9.2, note 1).
const digestInfo = "3031300d060960864801650304020105000420"

// All curves must sign digests of every length, so that public keys verify them.
func TestECDSA(t *testing.T) {
	t.Parallel()
	for _, curve := range []ecc.Curve{ecc.P224, ecc.P256, ecc.P384, ecc.P521, ecc.Secp256k1} {
		m, err := hsmkey.GenerateEC(curve)
		if err != nil {
			t.Fatal(err)
		}
		public, err := ecc.ParsePublic(m.Public)
		if err != nil || public.Curve() != curve || m.PublicLength != len(public.Point()) {
			t.Fatalf("%s: %v", curve, err)
		}
		k := newKey(t, m.Type, m.Secret.Expose())
		for _, hash := range []crypto.Hash{crypto.SHA1, crypto.SHA256, crypto.SHA512} {
			digest := randomBytes(hash.Size())
			signature, err := k.Sign(nil, hsmproto.MechanismECDSA, nil, digest)
			if err != nil || !hsmkey.VerifyECDSA(public, digest, signature) {
				t.Errorf("%s, %s: %v", curve, hash, err)
			}
			digest[0] ^= 1
			if hsmkey.VerifyECDSA(public, digest, signature) {
				t.Errorf("%s, %s: the signature is valid for another digest", curve, hash)
			}
		}
	}
}

// Each mechanism must unwrap its own output, and reject it if any byte was changed.
func TestWrapping(t *testing.T) {
	t.Parallel()
	pair, err := hsmkey.GenerateRSA(2048)
	if err != nil {
		t.Fatal(err)
	}
	public, err := hsmkey.NewPublic(pair.Public)
	if err != nil {
		t.Fatal(err)
	}
	private := newKey(t, pair.Type, pair.Secret.Expose())
	aes := newKey(t, hsmproto.TypeAES, randomBytes(32))
	ec, err := hsmkey.GenerateEC(ecc.P384)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		wrapping     hsmproto.Wrapping
		wrap, unwrap hsmkey.Key
		small        bool // only for secret keys
	}{
		"aes-gcm":         {hsmproto.Wrapping{Mechanism: hsmproto.MechanismAESGCM, AAD: []byte("aad")}, aes, aes, false},
		"aes-gcm, 8 byte": {hsmproto.Wrapping{Mechanism: hsmproto.MechanismAESGCM, Tag: 8}, aes, aes, false},
		"aes-no-pad":      {hsmproto.Wrapping{Mechanism: hsmproto.MechanismAESWrap}, aes, aes, true},
		"aes-pkcs5-pad":   {hsmproto.Wrapping{Mechanism: hsmproto.MechanismAESWrapPKCS5}, aes, aes, false},
		"aes-zero-pad":    {hsmproto.Wrapping{Mechanism: hsmproto.MechanismAESWrapZeros}, aes, aes, false},
		"rsa-aes":         {hsmproto.Wrapping{Mechanism: hsmproto.MechanismRSAAES + hsmproto.SHA256}, public, private, false},
		"rsa-oaep":        {hsmproto.Wrapping{Mechanism: hsmproto.MechanismRSAOAEP + hsmproto.SHA1}, public, private, true},
		"rsa-pkcs":        {hsmproto.Wrapping{Mechanism: hsmproto.MechanismRSAPKCS}, public, private, true},
	} {
		for _, material := range [][]byte{randomBytes(32), ec.Secret.Expose()} {
			if c.small && len(material) > 32 {
				continue
			}
			wrapped, err := c.wrap.(hsmkey.Wrapper).Wrap(&c.wrapping, material)
			if err != nil {
				t.Errorf("%s: %v", name, err)
				continue
			}
			back, err := c.unwrap.(hsmkey.Wrapper).Unwrap(&c.wrapping, wrapped)
			if err != nil || !bytes.Equal(back, material) {
				t.Errorf("%s: back to %d bytes, %v", name, len(back), err)
			}
			for _, at := range []int{0, len(wrapped) / 2, len(wrapped) - 1} {
				changed := bytes.Clone(wrapped)
				changed[at] ^= 1
				if _, err := c.unwrap.(hsmkey.Wrapper).Unwrap(&c.wrapping, changed); !errors.Is(err, hsmkey.ErrCiphertext) {
					t.Errorf("%s, byte %d changed: %v", name, at, err)
				}
			}
		}
	}
}

// Material that does not belong to the type must be refused.
func TestForeignMaterial(t *testing.T) {
	small, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(small)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		keyType  string
		material []byte
	}{
		"AES of 17 bytes": {hsmproto.TypeAES, make([]byte, 17)}, "an empty secret": {hsmproto.TypeGeneric, nil},
		"a long secret": {hsmproto.TypeGeneric, make([]byte, 801)}, "RSA of 1024 bits": {hsmproto.TypeRSA, der},
		"an RSA key as EC": {hsmproto.TypeEC, der}, "no type": {"", make([]byte, 32)}, "no DER": {hsmproto.TypeRSA, make([]byte, 32)},
	} {
		if _, err := hsmkey.Import(c.keyType, c.material); !errors.Is(err, hsmkey.ErrMaterial) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzImport(f *testing.F) {
	for _, curve := range []ecc.Curve{ecc.P256, ecc.Secp256k1} {
		m, err := hsmkey.GenerateEC(curve)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(m.Secret.Expose())
		f.Add(m.Public)
	}
	m, err := hsmkey.GenerateMLDSA("ML-DSA-44")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(m.Secret.Expose())
	f.Add(m.Public)
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, keyType := range []string{hsmproto.TypeAES, hsmproto.TypeGeneric, hsmproto.TypeRSA, hsmproto.TypeEC, hsmproto.TypeMLDSA} {
			if m, err := hsmkey.Import(keyType, data); err == nil {
				if _, err := hsmkey.Import(keyType, m.Secret.Expose()); err != nil {
					t.Errorf("%s: its own form is refused: %v", keyType, err)
				}
			}
		}
		if m, err := hsmkey.Public(data); err == nil && m.PublicLength == 0 {
			t.Error("a public key without a length")
		}
	})
}
