package ecc

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"math/big"
	"slices"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"

	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/keywardtest/must"
)

// The generator and order of secp256k1 (SEC 2, version 2.0, section 2.4.1).
var (
	koblitzX     = unhex("79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798")
	koblitzY     = unhex("483ADA7726A3C4655DA4FBFC0E1108A8FD17B448A68554199C47D08FFB10D4B8")
	koblitzOrder = unhex("FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141")
	koblitzG     = slices.Concat([]byte{4}, koblitzX, koblitzY)
)

// The P-256 key of RFC 6979, appendix A.2.5, and its signature of "sample" with SHA-256.
var (
	p256Scalar = unhex("C9AFA9D845BA75166B5C215767B1D6934E50C3DB36E89B127B8A622B120F6721")
	p256Point  = unhex("04" + "60FED4BA255A9D31C961EB74C6356D68C049B8923B61FA6CE669622E60F29FB6" + "7903FE1008B8BC99A41AE9E95628BC64F2F1B20C2D7E9F5177A3C294D4462299")
	p256R      = unhex("EFD48B2AACB6A8FD1140DD9CD45E81D69D2C877B56AAF991C34D0EA84EAF3716")
	p256S      = unhex("F7CB1C942D657C41D436C7A1B6E29F65F3E900DBB9AFF4064DC4AB2F843ACDA8")
)

var (
	oidP256 = asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}
	sample  = sha256.Sum256([]byte("sample"))
	one     = big.NewInt(1).FillBytes(make([]byte, 32))
)

func unhex(s string) []byte { return must.Get(hex.DecodeString(s)) }

func number(b []byte) *big.Int { return new(big.Int).SetBytes(b) }

func signature(r, s *big.Int) []byte { return must.Get(asn1.Marshal(struct{ R, S *big.Int }{r, s})) }

func algorithm(curve asn1.ObjectIdentifier) pkix.AlgorithmIdentifier {
	return pkix.AlgorithmIdentifier{Algorithm: oidPublicKey, Parameters: asn1.RawValue{FullBytes: must.Get(asn1.Marshal(curve))}}
}

func wrap(curve asn1.ObjectIdentifier, key ecPrivateKey) []byte {
	return must.Get(asn1.Marshal(pkcs8.Key{Algorithm: algorithm(curve), PrivateKey: must.Get(asn1.Marshal(key))}))
}

// privateDER returns a private key as PKCS #8. point may be nil.
func privateDER(curve asn1.ObjectIdentifier, scalar, point []byte) []byte {
	return wrap(curve, ecPrivateKey{Version: 1, PrivateKey: scalar, PublicKey: asn1.BitString{Bytes: point, BitLength: 8 * len(point)}})
}

func publicDER(curve asn1.ObjectIdentifier, point []byte) []byte {
	return must.Get(pkcs8.MarshalPublic(algorithm(curve), point))
}

func TestKnownKeys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ der, point []byte }{
		"P-256":                             {privateDER(oidP256, p256Scalar, nil), p256Point},
		"P-256 with its point":              {privateDER(oidP256, p256Scalar, p256Point), p256Point},
		"P-256 with a compressed point":     {privateDER(oidP256, p256Scalar, append([]byte{3}, p256Point[1:33]...)), p256Point},
		"secp256k1":                         {privateDER(oidSecp256k1, one, nil), koblitzG},
		"secp256k1 with its point":          {privateDER(oidSecp256k1, one, koblitzG), koblitzG},
		"secp256k1 with a compressed point": {privateDER(oidSecp256k1, one, append([]byte{2}, koblitzX...)), koblitzG},
	} {
		if k, err := Parse(c.der); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := k.Public().Point(); !bytes.Equal(got, c.point) {
			t.Errorf("%s: the point is %X, want %X", name, got, c.point)
		}
	}
}

func TestKnownP256Signature(t *testing.T) {
	t.Parallel()
	if !must.Get(ParsePublic(publicDER(oidP256, p256Point))).Verify(sample[:], signature(number(p256R), number(p256S))) {
		t.Error("the signature of RFC 6979 is rejected")
	}
}

// TestBlindedSignature compares signWith with the formula s = (e + r·d) / k, in math/big.
func TestBlindedSignature(t *testing.T) {
	t.Parallel()
	private, nonce := must.Get(randomScalar()), must.Get(randomScalar())
	d, k, n := private.Bytes(), nonce.Bytes(), number(koblitzOrder)
	r := secp256k1.NewPrivateKey(nonce).PubKey().X()
	s := new(big.Int).Mul(r, number(d[:]))
	s.Add(s, number(sample[:])).Mul(s, new(big.Int).ModInverse(number(k[:]), n)).Mod(s, n)
	low, high := s, new(big.Int).Sub(n, s)
	if low.Cmp(high) > 0 {
		low, high = high, low
	}
	if got, want := must.Get(signWith(nonce, private, sample[:])).Serialize(), signature(r, low); !bytes.Equal(got, want) {
		t.Errorf("key %X, nonce %X: the signature is %X, want %X", d, k, got, want)
	}
	public := must.Get(newKoblitz(private)).Public()
	if !public.Verify(sample[:], signature(r, low)) || !public.Verify(sample[:], signature(r, high)) {
		t.Errorf("key %X, nonce %X: one of the two valid signatures is rejected", d, k)
	}
}

func TestSignAndVerify(t *testing.T) {
	t.Parallel()
	for _, curve := range []Curve{P224, P256, P384, P521, Secp256k1} {
		generated := must.Get(Generate(curve))
		private, public := must.Get(Parse(must.Get(generated.Marshal()))), must.Get(ParsePublic(must.Get(generated.Public().Marshal())))
		signed, other := must.Get(private.Sign(sample[:])), sha256.Sum256([]byte("test"))
		for problem, failed := range map[string]bool{
			"the key has another curve":         public.Curve() != curve,
			"the signature is rejected":         !public.Verify(sample[:], signed),
			"the nonce is reused":               bytes.Equal(signed, must.Get(private.Sign(sample[:]))),
			"another digest is accepted":        public.Verify(other[:], signed),
			"another key accepts the signature": must.Get(Generate(curve)).Public().Verify(sample[:], signed),
			"a truncated signature is accepted": public.Verify(sample[:], signed[:len(signed)-1]),
			"trailing data is accepted":         public.Verify(sample[:], append(slices.Clone(signed), 0)),
			"an empty signature is accepted":    public.Verify(sample[:], nil),
			"r = s = 0 is accepted":             public.Verify(sample[:], signature(new(big.Int), new(big.Int))),
		} {
			if failed {
				t.Errorf("%s: %s", curve, problem)
			}
		}
	}
}

// TestAgree compares the shared secret with the one that a peer computes with the standard library.
func TestAgree(t *testing.T) {
	t.Parallel()
	for _, curve := range []Curve{P256, P384, P521} {
		ours, theirs := must.Get(Generate(curve)), must.Get(must.Get(ecdsa.GenerateKey(standard[curve], rand.Reader)).ECDH())
		want := must.Get(theirs.ECDH(must.Get(theirs.Curve().NewPublicKey(ours.Public().Point()))))
		got, err := ours.Agree(must.Get(ParsePublic(must.Get(x509.MarshalPKIXPublicKey(theirs.PublicKey())))))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: Agree = %X, %v; want %X", curve, got, err, want)
		}
	}
	for _, pair := range [][2]Curve{{P256, P384}, {P256, Secp256k1}, {Secp256k1, P256}, {Secp256k1, Secp256k1}, {P224, P224}} {
		if _, err := must.Get(Generate(pair[0])).Agree(must.Get(Generate(pair[1])).Public()); !errors.Is(err, pkcs8.ErrMalformed) {
			t.Errorf("%s with %s: %v, want ErrMalformed", pair[0], pair[1], err)
		}
	}
}

func TestMalformedPrivateKeys(t *testing.T) {
	t.Parallel()
	valid := privateDER(oidSecp256k1, one, nil)
	for name, der := range map[string][]byte{
		"empty":                              nil,
		"truncated":                          valid[:len(valid)-1],
		"a public key":                       publicDER(oidP256, p256Point),
		"Ed25519":                            must.Get(x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(one))),
		"unknown curve":                      privateDER(asn1.ObjectIdentifier{1, 2, 3}, one, nil),
		"P-256, trailing data":               append(privateDER(oidP256, one, nil), 0),
		"P-256, scalar 0":                    privateDER(oidP256, make([]byte, 32), nil),
		"P-256, scalar n":                    privateDER(oidP256, standard[P256].Params().N.Bytes(), nil),
		"P-256, another key's point":         privateDER(oidP256, one, p256Point),
		"secp256k1, trailing data":           append(slices.Clone(valid), 0),
		"secp256k1, scalar 0":                privateDER(oidSecp256k1, make([]byte, 32), nil),
		"secp256k1, scalar above n":          privateDER(oidSecp256k1, bytes.Repeat([]byte{0xFF}, 32), nil),
		"secp256k1, scalar of 33 bytes":      privateDER(oidSecp256k1, append(slices.Clone(one), 1), nil),
		"secp256k1, another key's point":     privateDER(oidSecp256k1, p256Scalar, koblitzG),
		"secp256k1, point with wrong parity": privateDER(oidSecp256k1, one, append([]byte{3}, koblitzX...)),
		"secp256k1, version 2":               wrap(oidSecp256k1, ecPrivateKey{Version: 2, PrivateKey: one}),
		"secp256k1, another inner curve":     wrap(oidSecp256k1, ecPrivateKey{Version: 1, PrivateKey: one, Curve: oidP256}),
	} {
		if _, err := Parse(der); !errors.Is(err, pkcs8.ErrMalformed) {
			t.Errorf("%s: %v, want ErrMalformed", name, err)
		}
	}
}

func TestMalformedPublicKeys(t *testing.T) {
	t.Parallel()
	for name, der := range map[string][]byte{
		"empty":                          nil,
		"a private key":                  privateDER(oidP256, one, nil),
		"Ed25519":                        must.Get(x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(one).Public())),
		"unknown curve":                  publicDER(asn1.ObjectIdentifier{1, 2, 3}, koblitzG),
		"P-256, trailing data":           append(publicDER(oidP256, p256Point), 0),
		"P-256, point off the curve":     publicDER(oidP256, koblitzG),
		"P-256, point at infinity":       publicDER(oidP256, []byte{0}),
		"secp256k1, trailing data":       append(publicDER(oidSecp256k1, koblitzG), 0),
		"secp256k1, point off the curve": publicDER(oidSecp256k1, p256Point),
		"secp256k1, point at infinity":   publicDER(oidSecp256k1, []byte{0}),
	} {
		if _, err := ParsePublic(der); !errors.Is(err, pkcs8.ErrMalformed) {
			t.Errorf("%s: %v, want ErrMalformed", name, err)
		}
	}
}
