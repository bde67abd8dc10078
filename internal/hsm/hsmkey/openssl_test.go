//go:build long

package hsmkey_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/cryptotest"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

// openssl runs a command, whose arguments may contain files as byte slices.
func openssl(t testing.TB, args ...any) []byte {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	dir := t.TempDir()
	var words []string
	for i, arg := range args {
		switch arg := arg.(type) {
		case string:
			words = append(words, arg)
		case []byte:
			path := filepath.Join(dir, string(rune('a'+i)))
			if err := os.WriteFile(path, arg, 0o600); err != nil {
				t.Fatal(err)
			}
			words = append(words, path)
		}
	}
	out, err := exec.Command("openssl", words...).CombinedOutput()
	if err != nil {
		t.Fatalf("openssl %q: %v, %s", words, err, out)
	}
	return out
}

// openssl must decrypt what AES keys encrypt, and the other way round.
func TestOpenSSLSpeaksAES(t *testing.T) {
	t.Parallel()
	material, iv := randomBytes(32), randomBytes(16)
	k := newKey(t, hsmproto.TypeAES, material)
	for _, c := range []struct {
		mechanism hsmproto.Mechanism
		iv        []byte
		name      string
		padded    bool
		lengths   []int
	}{
		{hsmproto.MechanismAESCBC, iv, "-aes-256-cbc", false, []int{0, 16, 48}},
		{hsmproto.MechanismAESCBCPad, iv, "-aes-256-cbc", true, []int{0, 1, 15, 16, 17}},
		{hsmproto.MechanismAESCTR, iv, "-aes-256-ctr", false, []int{1, 16, 100}},
		{hsmproto.MechanismAESECB, nil, "-aes-256-ecb", false, []int{16, 32}},
	} {
		for _, n := range c.lengths {
			plain := randomBytes(n)
			ours, err := k.Encrypt(nil, c.mechanism, c.iv, plain)
			if err != nil {
				t.Fatalf("%s, %d bytes: %v", c.name, n, err)
			}
			words := []any{"enc", c.name, "-K", hex.EncodeToString(material), "-in", plain}
			if c.iv != nil {
				words = append(words, "-iv", hex.EncodeToString(c.iv))
			}
			if !c.padded {
				words = append(words, "-nopad")
			}
			if theirs := openssl(t, words...); !bytes.Equal(ours, theirs) {
				t.Errorf("%s, %d bytes: openssl has another result", c.name, n)
			}
			if back, err := k.Decrypt(nil, c.mechanism, c.iv, ours); err != nil || !bytes.Equal(back, plain) {
				t.Errorf("%s, %d bytes: back to %x, %v", c.name, n, back, err)
			}
		}
	}
	if _, err := k.Encrypt(nil, hsmproto.MechanismAESCBC, iv, make([]byte, 17)); !errors.Is(err, hsmkey.ErrData) {
		t.Errorf("17 bytes without padding: %v", err)
	}
	unpadded, err := k.Encrypt(nil, hsmproto.MechanismAESCBC, iv, make([]byte, 16))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.Decrypt(nil, hsmproto.MechanismAESCBCPad, iv, unpadded); !errors.Is(err, hsmkey.ErrCiphertext) {
		t.Errorf("zeros are a valid padding: %v", err)
	}
}

// openssl must verify each signature of an RSA key, with salts of any length.
func TestRSASignatures(t *testing.T) {
	t.Parallel()
	m, err := hsmkey.GenerateRSA(2304)
	if err != nil {
		t.Fatal(err)
	}
	k := newKey(t, m.Type, m.Secret.Expose())
	message := []byte("message")
	digest := sha256.Sum256(message)
	verify := func(signature []byte, options ...any) {
		t.Helper()
		words := append([]any{"dgst", "-sha256", "-verify", m.Public, "-keyform", "DER", "-signature", signature}, options...)
		openssl(t, append(words, message)...)
	}
	signature, err := k.Sign(nil, hsmproto.MechanismRSAPKCS, nil, append(decode(t, digestInfo), digest[:]...))
	if err != nil {
		t.Fatal(err)
	}
	verify(signature)
	em := append([]byte{0, 1}, bytes.Repeat([]byte{0xff}, 2304/8-54)...)
	em = append(append(append(em, 0), decode(t, digestInfo)...), digest[:]...)
	if raw, err := k.Sign(nil, hsmproto.MechanismRSARaw, nil, em); err != nil || !bytes.Equal(raw, signature) {
		t.Errorf("the raw operation has another result, %v", err)
	}
	for salt, length := range map[byte]string{0: "0", 1: "1", 32: "32", 100: "100"} {
		signature, err := k.Sign(nil, hsmproto.MechanismRSAPSS+hsmproto.SHA256, []byte{0, salt}, digest[:])
		if err != nil {
			t.Fatalf("salt of %s bytes: %v", length, err)
		}
		verify(signature, "-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:"+length)
	}
	for name, c := range map[string]struct {
		mechanism hsmproto.Mechanism
		parameter []byte
		data      []byte
		want      error
	}{
		"a long salt":       {hsmproto.MechanismRSAPSS + hsmproto.SHA256, []byte{1, 0}, digest[:], hsmkey.ErrData},
		"a short digest":    {hsmproto.MechanismRSAPSS + hsmproto.SHA256, []byte{0, 32}, digest[:31], hsmkey.ErrData},
		"an unknown hash":   {hsmproto.MechanismRSAPSS + 9, []byte{0, 32}, digest[:], hsmkey.ErrMechanism},
		"too much data":     {hsmproto.MechanismRSAPKCS, nil, make([]byte, 2304/8-10), hsmkey.ErrData},
		"more than modulus": {hsmproto.MechanismRSARaw, nil, bytes.Repeat([]byte{0xff}, 2304/8), hsmkey.ErrData},
		"ECDSA":             {hsmproto.MechanismECDSA, nil, digest[:], hsmkey.ErrMechanism},
	} {
		if _, err := k.Sign(nil, c.mechanism, c.parameter, c.data); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRSADecryption(t *testing.T) {
	t.Parallel()
	m, err := hsmkey.GenerateRSA(2048)
	if err != nil {
		t.Fatal(err)
	}
	k := newKey(t, m.Type, m.Secret.Expose())
	for _, c := range []struct {
		mechanism hsmproto.Mechanism
		options   []any
	}{
		{hsmproto.MechanismRSAOAEP + hsmproto.SHA1, []any{"rsa_padding_mode:oaep"}},
		{hsmproto.MechanismRSAOAEP + hsmproto.SHA384, []any{"rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha384"}},
		{hsmproto.MechanismRSAPKCS, []any{"rsa_padding_mode:pkcs1"}},
	} {
		words := append([]any{"pkeyutl", "-encrypt", "-pubin", "-keyform", "DER", "-inkey", m.Public, "-in", []byte("text"), "-pkeyopt"}, c.options...)
		sealed := openssl(t, words...)
		if got, err := k.Decrypt(nil, c.mechanism, nil, sealed); err != nil || string(got) != "text" {
			t.Errorf("%v: %q, %v", c.options, got, err)
		}
		sealed[100] ^= 1
		if got, err := k.Decrypt(nil, c.mechanism, nil, sealed); !errors.Is(err, hsmkey.ErrCiphertext) {
			t.Errorf("%v, changed: %q, %v", c.options, got, err)
		}
	}
}

func TestSignaturesWithRepeatingRandomness(t *testing.T) {
	for _, curve := range []ecc.Curve{ecc.P224, ecc.P256, ecc.P384, ecc.P521, ecc.Secp256k1} {
		material := must.Get(hsmkey.GenerateEC(curve))
		key := newKey(t, material.Type, material.Secret.Expose())

		nonce := func(message string) string {
			cryptotest.SetGlobalRandom(t, 1)
			digest := sha256.Sum256([]byte(message))
			signature := must.Get(key.Sign(nil, hsmproto.MechanismECDSA, nil, digest[:]))

			r := new(big.Int).SetBytes(signature[:len(signature)/2])
			s := new(big.Int).SetBytes(signature[len(signature)/2:])
			openssl(t, "pkeyutl", "-verify", "-pubin", "-keyform", "DER", "-inkey", material.Public,
				"-in", digest[:], "-sigfile", must.Get(asn1.Marshal([]*big.Int{r, s})))
			return r.String()
		}

		if first := nonce("first"); nonce("first") != first || nonce("second") == first {
			t.Errorf("%s: the nonce must repeat for the same message, and only then", curve)
		}
	}
}
