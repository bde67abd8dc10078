package keyspec_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keyspec"
)

// Signatures with secp256k1 must have the lower of the two valid s values. Verify must accept both.
func TestLowAndHighS(t *testing.T) {
	const a, raw = types.SigningAlgorithmSpecEcdsaSha256, types.MessageTypeRaw
	k, message := keyOf(t, types.KeySpecEccSecgP256k1), []byte("attack at dawn")
	keyImpl := new(big.Int).Rsh(secp256k1.n, 1)
	for range 64 {
		signature, err := k.Sign(a, raw, message)
		if err != nil {
			t.Fatal(err)
		}
		var pair struct{ R, S *big.Int }
		if _, err := asn1.Unmarshal(signature, &pair); err != nil || pair.S.Cmp(keyImpl) > 0 {
			t.Fatalf("s is the higher value, %v", err)
		}
		pair.S.Sub(secp256k1.n, pair.S)
		other, err := asn1.Marshal(pair)
		if err != nil {
			t.Fatal(err)
		}
		if valid, err := k.Verify(a, raw, message, other); !valid || err != nil {
			t.Errorf("the signature with the higher s: %v, %v", valid, err)
		}
	}
}

// ECDSA signatures must be rejected if they are not valid DER or if r or s is out of range.
func TestSignaturesHaveOneEncoding(t *testing.T) {
	message := []byte("attack at dawn")
	for _, name := range []types.KeySpec{
		types.KeySpecEccNistP256, types.KeySpecEccNistP384, types.KeySpecEccNistP521, types.KeySpecEccSecgP256k1,
	} {
		k := keyOf(t, name)
		a := k.Spec.SigningAlgorithms()[0]
		good, err := k.Sign(a, types.MessageTypeRaw, message)
		if err != nil {
			t.Fatal(err)
		}
		var pair struct{ R, S *big.Int }
		if _, err := asn1.Unmarshal(good, &pair); err != nil {
			t.Fatal(err)
		}
		encode := func(v any) []byte {
			der, err := asn1.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			return der
		}
		type two struct{ R, S *big.Int }
		r := encode(pair.R)
		padded := append([]byte{2, r[1] + 1, 0}, r[2:]...)
		body := append(padded, encode(pair.S)...)
		for what, signature := range map[string][]byte{
			"bytes behind":     append(bytes.Clone(good), 0),
			"a third number":   encode(struct{ R, S, T *big.Int }{pair.R, pair.S, big.NewInt(1)}),
			"a padded number":  encode(asn1.RawValue{Tag: 16, IsCompound: true, Bytes: body}),
			"r is 0":           encode(two{new(big.Int), pair.S}),
			"s is 0":           encode(two{pair.R, new(big.Int)}),
			"r is negative":    encode(two{new(big.Int).Neg(pair.R), pair.S}),
			"r and s in a row": append(pair.R.Bytes(), pair.S.Bytes()...),
			"nothing":          nil,
		} {
			if valid, err := k.Verify(a, types.MessageTypeRaw, message, signature); valid || err != nil {
				t.Errorf("%s: %s: %v, %v", name, what, valid, err)
			}
		}
	}
}

// RSASSA-PSS signatures with another salt length must be rejected.
func TestSaltLength(t *testing.T) {
	k := keyOf(t, types.KeySpecRsa2048)
	parsed, err := x509.ParsePKCS8PrivateKey(materialOf(t, types.KeySpecRsa2048))
	if err != nil {
		t.Fatal(err)
	}
	private, _ := parsed.(*rsa.PrivateKey)
	sum := sha256.Sum256([]byte("attack at dawn"))
	for salt, want := range map[int]bool{32: true, 1: false, 20: false, 31: false, 33: false, 222: false} {
		signature, err := rsa.SignPSS(rand.Reader, private, crypto.SHA256, sum[:], &rsa.PSSOptions{SaltLength: salt})
		if err != nil {
			t.Fatal(err)
		}
		if valid, err := k.Verify(types.SigningAlgorithmSpecRsassaPssSha256, types.MessageTypeDigest, sum[:], signature); valid != want || err != nil {
			t.Errorf("a salt of %d bytes: %v, %v", salt, valid, err)
		}
	}
}

// TestOnlyTheSpecsAlgorithms tries every algorithm of AWS KMS with every spec.
func TestOnlyTheSpecsAlgorithms(t *testing.T) {
	has := func(s *keyspec.Spec, name string) bool {
		for _, a := range s.SigningAlgorithms() {
			if string(a) == name {
				return true
			}
		}
		for _, a := range s.EncryptionAlgorithms() {
			if string(a) == name && s.Asymmetric() {
				return true
			}
		}
		for _, a := range s.MacAlgorithms() {
			if string(a) == name {
				return true
			}
		}
		return false
	}
	message := make([]byte, 64)
	for _, s := range keyspec.All() {
		k := keyOf(t, s.Name)
		check := func(name string, err error) {
			if has(s, name) == errors.Is(err, keyspec.ErrAlgorithm) {
				t.Errorf("%s on %s: %v", name, s.Name, err)
			}
		}
		for _, a := range types.SigningAlgorithmSpec("").Values() {
			as := types.MessageTypeRaw
			if strings.Contains(string(a), "_PH_") {
				as = types.MessageTypeDigest
			}
			_, err := k.Sign(a, as, message)
			check(string(a), err)
			_, err = k.Verify(a, as, message, nil)
			check(string(a), err)
		}
		for _, a := range types.EncryptionAlgorithmSpec("").Values() {
			_, err := k.Encrypt(a, message)
			check(string(a), err)
			_, err = k.Decrypt(a, message)
			check(string(a), err)
		}
		for _, a := range types.MacAlgorithmSpec("").Values() {
			_, err := k.MAC(a, message)
			check(string(a), err)
		}
		if _, _, err := k.Encapsulate(); (s.EncapsulationAlgorithms() == nil) != errors.Is(err, keyspec.ErrAlgorithm) {
			t.Errorf("%s encapsulates: %v", s.Name, err)
		}
	}
}
