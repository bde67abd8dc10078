package kms_test

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"math/big"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/rsatest"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/attestation"
)

// enclave has a key pair, and a CA that the world trusts.
type enclave struct {
	*world
	ca  *attestation.TestCA
	key *rsa.PrivateKey
}

func newEnclave(t *testing.T) *enclave {
	e := &enclave{world: newWorld(t, kms.Limits{})}
	var err error
	e.ca, err = attestation.NewTestCA(secret.New([]byte(rand.Text())))
	e.check(err)
	e.key = rsatest.Key(2048)
	roots := func(context.Context) ([]*x509.Certificate, error) { return []*x509.Certificate{e.ca.Root}, nil }
	e.service.Use.EnclaveRoots, e.other.Use.EnclaveRoots = roots, roots
	return e
}

func (e *enclave) check(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

// recipient attests a key. PCR 0 repeats the byte image.
func (e *enclave) recipient(key any, image byte, age time.Duration) *types.RecipientInfo {
	public, err := x509.MarshalPKIXPublicKey(key)
	e.check(err)
	document, err := e.ca.Attest(public, map[int][]byte{0: bytes.Repeat([]byte{image}, 48)}, time.Now().Add(-age))
	e.check(err)
	return &types.RecipientInfo{AttestationDocument: document}
}

// awsEnvelope matches the envelopes of AWS KMS for keys with 2048 bits, in hexadecimal. Its groups are the encrypted key, the IV and the content.
var awsEnvelope = regexp.MustCompile(`^308006092a864886f70d010703a08030800201023182016b308201670201028020.{64}` +
	`303c06092a864886f70d010107302fa00f300d06096086480165030402010500a11c301a06092a864886f70d010108300d06096086480165030402010500` +
	`04820100(.{512})308006092a864886f70d010701301d060960864801650304012a0410(.{32})a080(04.*)0{20}$`)

func (e *enclave) open(envelope []byte) string {
	at := awsEnvelope.FindStringSubmatchIndex(hex.EncodeToString(envelope))
	if at == nil {
		e.Fatalf("the envelope differs from AWS's: %x", envelope)
	}
	group := func(n int) []byte { return envelope[at[2*n]/2 : at[2*n+1]/2] }
	key, err := rsa.DecryptOAEP(sha256.New(), nil, e.key, group(1), nil)
	e.check(err)
	block, err := aes.NewCipher(key)
	e.check(err)
	var content []byte
	_, err = asn1.Unmarshal(group(3), &content)
	e.check(err)
	cipher.NewCBCDecrypter(block, group(2)).CryptBlocks(content, content)
	return string(content[:len(content)-int(content[len(content)-1])])
}

func TestRecipient(t *testing.T) {
	e := newEnclave(t)
	public, image := e.key.Public(), strings.Repeat("ab", 48)
	onlyImage := identityPolicy(statement("Allow", "", `"kms:*"`, `{"StringEquals":{"kms:RecipientAttestation:ImageSha384":"`+image+
		`","kms:RecipientAttestation:PCR0":"`+image+`","kms:RecipientAttestation:PCR15":"`+strings.Repeat("0", 96)+`"}}`))
	refused := []struct {
		name, code string
		recipient  *types.RecipientInfo
	}{
		{"no recipient", "AccessDeniedException", nil},
		{"another image", "AccessDeniedException", e.recipient(public, 0xcd, 0)},
		{"no document", "ValidationException", &types.RecipientInfo{}},
		{"an expired document", "ValidationException", e.recipient(public, 0xab, 6*time.Minute)},
		{"another CA", "ValidationException", newEnclave(t).recipient(public, 0xab, 0)},
		{"an elliptic curve", "ValidationException", e.recipient(e.ca.Root.PublicKey, 0xab, 0)},
		{"a short key", "ValidationException", e.recipient(&rsa.PublicKey{N: e.key.Primes[0], E: 65537}, 0xab, 0)},
		{"an even modulus", "ValidationException", e.recipient(&rsa.PublicKey{N: new(big.Int).SetBit(e.key.N, 0, 0), E: 65537}, 0xab, 0)},
	}

	key, stored, long := e.createKey().KeyId, e.createStoreKey().KeyId, strings.Repeat("x", 4096)
	agreeing := do[awskms.CreateKeyOutput](e.world, "CreateKey", &awskms.CreateKeyInput{KeySpec: "ECC_NIST_P256", KeyUsage: "KEY_AGREEMENT"}).KeyMetadata.KeyId
	peer := do[awskms.GetPublicKeyOutput](e.world, "GetPublicKey", &awskms.GetPublicKeyInput{KeyId: agreeing}).PublicKey
	agree := &awskms.DeriveSharedSecretInput{KeyId: agreeing, KeyAgreementAlgorithm: "ECDH", PublicKey: peer}
	shared := string(do[awskms.DeriveSharedSecretOutput](e.world, "DeriveSharedSecret", agree).SharedSecret)
	for _, in := range []any{
		&awskms.DecryptInput{CiphertextBlob: e.encrypt(*key, long, nil)},
		&awskms.DecryptInput{CiphertextBlob: e.encrypt(*stored, long, nil), KeyId: stored},
		&awskms.GenerateDataKeyInput{KeyId: key, KeySpec: "AES_256"},
		&awskms.GenerateDataKeyInput{KeyId: stored, KeySpec: "AES_256"},
		&awskms.GenerateDataKeyPairInput{KeyId: key, KeyPairSpec: "ECC_NIST_P256"},
		&awskms.GenerateRandomInput{NumberOfBytes: new(int32(17))},
		&awskms.GenerateRandomInput{NumberOfBytes: new(int32(17)), CustomKeyStoreId: new(storeID)},
		agree,
	} {
		name := strings.TrimSuffix(reflect.TypeOf(in).Elem().Name(), "Input")
		with := func(r *types.RecipientInfo) (any, error) {
			reflect.ValueOf(in).Elem().FieldByName("Recipient").Set(reflect.ValueOf(r))
			call := e.call(name)
			call.Principal.Identity = []*policy.Policy{onlyImage}
			return e.invoke(call, name, in)
		}
		out, err := with(e.recipient(public, 0xab, 0))
		e.check(err)
		var right bool
		switch o := out.(type) {
		case *awskms.DecryptOutput:
			right = o.Plaintext == nil && o.KeyMaterialId == nil && e.open(o.CiphertextForRecipient) == long
		case *awskms.GenerateDataKeyOutput:
			right = o.Plaintext == nil && o.KeyMaterialId == nil && e.open(o.CiphertextForRecipient) == e.decrypt(o.CiphertextBlob, nil)
		case *awskms.GenerateDataKeyPairOutput:
			right = o.PrivateKeyPlaintext == nil && e.open(o.CiphertextForRecipient) == e.decrypt(o.PrivateKeyCiphertextBlob, nil)
		case *awskms.GenerateRandomOutput:
			right = o.Plaintext == nil && len(e.open(o.CiphertextForRecipient)) == 17
		case *awskms.DeriveSharedSecretOutput:
			right = o.SharedSecret == nil && e.open(o.CiphertextForRecipient) == shared
		}
		if !right {
			t.Errorf("%s: %+v", name, out)
		}
		for _, c := range refused {
			_, err := with(c.recipient)
			if f, ok := fault.As(err); !ok || f.Code != c.code {
				t.Errorf("%s with %s: %v, want %s", name, c.name, err, c.code)
			}
		}
	}
}

func TestEventsNameOnlyVerifiedEnclaves(t *testing.T) {
	e := newEnclave(t)
	event := func(age time.Duration) string {
		return e.eventOf("GenerateRandom", &awskms.GenerateRandomInput{NumberOfBytes: new(int32(1)), Recipient: e.recipient(e.key.Public(), 0xab, age)})
	}
	want := regexp.MustCompile(`"additionalEventData":{"recipient":{"attestationDocumentModuleId":"i-0+-enc0+",` +
		`"attestationDocumentEnclaveImageDigest":"(q6ur){16}"(,"attestationDocumentEnclavePCR[12348]":"A{64}"){5}}}`)
	if got := event(0); !want.MatchString(got) {
		t.Errorf("with a valid document: %s", got)
	}
	if got := event(time.Hour); strings.Contains(got, "attestation") {
		t.Errorf("with an expired document: %s", got)
	}
}
