//go:build long

package kms

import (
	"bytes"
	"crypto/rand"
	"encoding"
	"encoding/asn1"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/cloudflare/circl/kem"
	"github.com/cloudflare/circl/sign"
)

// importedSeed describes a key that another library derives from a seed.
type importedSeed struct {
	spec     types.KeySpec
	arcs     [2]int // the last two arcs of the algorithm's object identifier
	wrapping types.AlgorithmSpec
	under    types.WrappingKeySpec
	expanded bool // import the expanded key together with the seed
}

// material returns the key in PKCS #8 (RFC 9881 for ML-DSA, RFC 9935 for ML-KEM).
func (b bench) material(c *importedSeed, seed []byte, private encoding.BinaryMarshaler) []byte {
	b.Helper()
	choice := append([]byte{0x80, byte(len(seed))}, seed...)
	if c.expanded {
		expanded, err := private.MarshalBinary()
		if err != nil {
			b.Fatal(err)
		}
		choice = b.der(struct{ Seed, Expanded []byte }{seed, expanded})
	}
	type identifier struct{ Algorithm asn1.ObjectIdentifier }
	return b.der(struct {
		Version   int
		Algorithm identifier
		Key       []byte
	}{0, identifier{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, c.arcs[0], c.arcs[1]}}, choice})
}

func (b bench) der(v any) []byte {
	b.Helper()
	der, err := asn1.Marshal(v)
	if err != nil {
		b.Fatal(err)
	}
	return der
}

func (b bench) random(size int) []byte {
	b.Helper()
	seed := make([]byte, size)
	if _, err := rand.Read(seed); err != nil {
		b.Fatal(err)
	}
	return seed
}

// importSeed imports the key and checks its public key.
func (b bench) importSeed(c *importedSeed, usage types.KeyUsageType, material []byte, public encoding.BinaryMarshaler) *string {
	b.Helper()
	b.write("material", material)
	id := b.external(c.spec, usage)
	b.importMaterial(id, c.wrapping, c.under)
	out, err := b.GetPublicKey(b.Context(), &kms.GetPublicKeyInput{KeyId: id})
	if err != nil {
		b.Fatal(err)
	}
	if want, err := public.MarshalBinary(); err != nil || !bytes.HasSuffix(out.PublicKey, want) {
		b.Fatalf("keyward has another public key: %v", err)
	}
	return id
}

// importedMLDSA checks that keyward and the other library accept each other's signatures.
func (b bench) importedMLDSA(c importedSeed, scheme sign.Scheme) {
	seed := b.random(scheme.SeedSize())
	public, private := scheme.DeriveKey(seed)
	id := b.importSeed(&c, types.KeyUsageTypeSignVerify, b.material(&c, seed, private), public)
	message := []byte("attack at dawn")
	in := &kms.SignInput{KeyId: id, Message: message, SigningAlgorithm: types.SigningAlgorithmSpecMlDsaShake256}
	out, err := b.Sign(b.Context(), in)
	if err != nil || !scheme.Verify(public, message, out.Signature, nil) {
		b.Errorf("keyward's signature: %v", err)
	}
	verify := &kms.VerifyInput{KeyId: id, Message: message, Signature: scheme.Sign(private, message, nil), SigningAlgorithm: in.SigningAlgorithm}
	if valid, err := b.Verify(b.Context(), verify); err != nil || !valid.SignatureValid {
		b.Errorf("the original's signature: %v", err)
	}
}

// importedMLKEM checks that keyward and the other library can decapsulate each other's secrets.
func (b bench) importedMLKEM(c importedSeed, scheme kem.Scheme) {
	seed := b.random(scheme.SeedSize())
	public, private := scheme.DeriveKeyPair(seed)
	id := b.importSeed(&c, types.KeyUsageTypeEncapsulateDecapsulate, b.material(&c, seed, private), public)
	made, err := b.Encapsulate(b.Context(), &kms.EncapsulateInput{KeyId: id, EncapsulationAlgorithm: types.EncapsulationAlgorithmSpecMlKem})
	if err != nil {
		b.Fatal(err)
	}
	if secret, err := scheme.Decapsulate(private, made.SharedSecretCiphertextBlob); err != nil || !bytes.Equal(secret, made.SharedSecret) {
		b.Errorf("the other library decapsulates another secret: %v", err)
	}
	ciphertext, secret, err := scheme.Encapsulate(public)
	if err != nil {
		b.Fatal(err)
	}
	opened, err := b.Decapsulate(b.Context(), &kms.DecapsulateInput{
		KeyId: id, SharedSecretCiphertextBlob: ciphertext, EncapsulationAlgorithm: types.EncapsulationAlgorithmSpecMlKem,
	})
	if err != nil || !bytes.Equal(opened.SharedSecret, secret) {
		b.Errorf("keyward decapsulates another secret: %v", err)
	}
}
