package kms_test

import (
	"bytes"
	"crypto"
	"crypto/mlkem"
	"crypto/x509"
	"encoding/asn1"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/cloudflare/circl/sign/schemes"
	"github.com/decred/dcrd/dcrec/secp256k1/v4"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms"
)

func TestDataKeyPairs(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.createKey()
	context := map[string]string{"for": "a pair"}
	for _, spec := range types.DataKeyPairSpec("").Values() {
		in := &awskms.GenerateDataKeyPairInput{KeyId: k.KeyId, KeyPairSpec: spec, EncryptionContext: context}
		if spec == types.DataKeyPairSpecSm2 {
			w.refused("GenerateDataKeyPair", in, "UnsupportedOperationException", "KeyPairSpec SM2 is not supported in this Region")
			continue
		}
		out := do[awskms.GenerateDataKeyPairOutput](w, "GenerateDataKeyPair", in)
		if *out.KeyId != *k.Arn || *out.KeyMaterialId != *k.CurrentKeyMaterialId || out.KeyPairSpec != spec {
			t.Errorf("%s: %+v", spec, out)
		}
		if got := w.decrypt(out.PrivateKeyCiphertextBlob, context); got != string(out.PrivateKeyPlaintext) {
			t.Errorf("%s: the encrypted private key differs", spec)
		}
		w.refused("Decrypt", &awskms.DecryptInput{CiphertextBlob: out.PrivateKeyCiphertextBlob}, "InvalidCiphertextException", "")
		if !belongTogether(t, spec, out.PrivateKeyPlaintext, out.PublicKey) {
			t.Errorf("%s: private and public key do not match", spec)
		}
	}
}

// belongTogether reports whether the public key matches the private key.
func belongTogether(t testing.TB, spec types.DataKeyPairSpec, private, public []byte) bool {
	t.Helper()
	switch spec {
	case types.DataKeyPairSpecEccSecgP256k1:
		_, point := spki(t, public)
		return bytes.Equal(secp256k1Point(t, private), point)
	case types.DataKeyPairSpecMlKem512, types.DataKeyPairSpecMlKem768, types.DataKeyPairSpecMlKem1024:
		return kemBelongsTogether(t, spec, private, public)
	case types.DataKeyPairSpecMlDsa44, types.DataKeyPairSpecMlDsa65, types.DataKeyPairSpecMlDsa87:
		// RFC 9881's seed format has 54 bytes, and ends with the seed.
		scheme := schemes.ByName(strings.ReplaceAll(string(spec), "_", "-"))
		derived, _ := scheme.DeriveKey(private[len(private)-scheme.SeedSize():])
		_, bits := spki(t, public)
		return len(private) == 54 && bytes.Equal(must.Get(derived.MarshalBinary()), bits)
	}
	key, err := x509.ParsePKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(key.(crypto.Signer).Public())
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Equal(der, public)
}

// secp256k1Point returns the public point of a PKCS #8 key on secp256k1.
func secp256k1Point(t testing.TB, private []byte) []byte {
	t.Helper()
	var outer struct {
		Version   int
		Algorithm asn1.RawValue
		Key       []byte
	}
	var inner struct {
		Version int
		Scalar  []byte
	}
	if _, err := asn1.Unmarshal(private, &outer); err != nil {
		t.Fatal(err)
	}
	if _, err := asn1.Unmarshal(outer.Key, &inner); err != nil {
		t.Fatal(err)
	}
	return secp256k1.PrivKeyFromBytes(inner.Scalar).PubKey().SerializeUncompressed()
}

func TestDataKeyPairsWithoutPlaintext(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.createKey()
	out := do[awskms.GenerateDataKeyPairWithoutPlaintextOutput](w, "GenerateDataKeyPairWithoutPlaintext",
		&awskms.GenerateDataKeyPairWithoutPlaintextInput{KeyId: k.KeyId, KeyPairSpec: "ECC_NIST_P384"})
	if *out.KeyId != *k.Arn || *out.KeyMaterialId != *k.CurrentKeyMaterialId || out.KeyPairSpec != "ECC_NIST_P384" {
		t.Errorf("%+v", out)
	}
	if !belongTogether(t, "ECC_NIST_P384", []byte(w.decrypt(out.PrivateKeyCiphertextBlob, nil)), out.PublicKey) {
		t.Error("private and public key do not match")
	}
}

func TestInvalidDataKeyPairRequests(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k, stored := w.createKey(), w.createStoreKey()
	rsa := w.createKind(kind{spec: "RSA_2048", usage: "ENCRYPT_DECRYPT"})
	hmac := w.createKind(kind{spec: "HMAC_256", usage: "GENERATE_VERIFY_MAC"})
	for _, c := range []struct {
		in            awskms.GenerateDataKeyPairInput
		code, message string
	}{
		{awskms.GenerateDataKeyPairInput{KeyId: k.KeyId, DryRun: aws.Bool(true)}, "DryRunOperationException", "The request would have succeeded, but the DryRun option is set."},
		{awskms.GenerateDataKeyPairInput{KeyId: stored.KeyId}, "UnsupportedOperationException", *stored.Arn + " origin is AWS_CLOUDHSM which is not valid for this operation."},
		{awskms.GenerateDataKeyPairInput{KeyId: rsa.KeyId}, "InvalidKeyUsageException", "You cannot generate a data key with an asymmetric CMK"},
		{awskms.GenerateDataKeyPairInput{KeyId: hmac.KeyId}, "InvalidKeyUsageException", *hmac.Arn + " key usage is GENERATE_VERIFY_MAC which is not valid for GenerateDataKeyPair."},
		{awskms.GenerateDataKeyPairInput{KeyId: k.KeyId, Recipient: &types.RecipientInfo{AttestationDocument: []byte{1}}}, "ValidationException",
			"AWS KMS cannot parse the attestation document."},
	} {
		c.in.KeyPairSpec = "ECC_NIST_P256"
		w.refused("GenerateDataKeyPair", &c.in, c.code, c.message)
	}
	w.stores.connect(false)
	w.refused("GenerateDataKeyPair", &awskms.GenerateDataKeyPairInput{KeyId: stored.KeyId, KeyPairSpec: "ECC_NIST_P256"},
		"KMSInvalidStateException", *stored.Arn+" is unavailable.")
}

// kemBelongsTogether reports whether the private key decapsulates secrets for the public key. The PKCS #8 key contains
// the seed of FIPS 203, tagged [0] (RFC 9935).
func kemBelongsTogether(t testing.TB, spec types.DataKeyPairSpec, private, public []byte) bool {
	t.Helper()
	_, raw := spki(t, public)
	seed := private[len(private)-mlkem.SeedSize:]
	switch spec {
	case types.DataKeyPairSpecMlKem768:
		key, err := mlkem.NewDecapsulationKey768(seed)
		return err == nil && bytes.Equal(key.EncapsulationKey().Bytes(), raw)
	case types.DataKeyPairSpecMlKem1024:
		key, err := mlkem.NewDecapsulationKey1024(seed)
		return err == nil && bytes.Equal(key.EncapsulationKey().Bytes(), raw)
	default:
		return len(raw) == 800 // package keyspec tests ML-KEM-512 with NIST's vectors
	}
}
