package keystatetest

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mlkem"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

// kind is the kind of key that an operation requires.
type kind string

const (
	symmetric     kind = "symmetric"
	signing       kind = "signing"
	mac           kind = "mac"
	agreement     kind = "agreement"
	encapsulation kind = "encapsulation"
	related       kind = "related" // a primary key with a replica
)

func kindOf(operation string) kind {
	switch operation {
	case "Sign", "Verify", "GetPublicKey":
		return signing
	case "GenerateMac", "VerifyMac":
		return mac
	case "DeriveSharedSecret":
		return agreement
	case "Encapsulate", "Decapsulate":
		return encapsulation
	case "ReplicateKey", "UpdatePrimaryRegion":
		return related
	default:
		return symmetric
	}
}

func (k kind) specification() (types.KeySpec, types.KeyUsageType) {
	switch k {
	case signing:
		return types.KeySpecEccNistP256, types.KeyUsageTypeSignVerify
	case mac:
		return types.KeySpecHmac256, types.KeyUsageTypeGenerateVerifyMac
	case agreement:
		return types.KeySpecEccNistP256, types.KeyUsageTypeKeyAgreement
	case encapsulation:
		return types.KeySpecMlKem768, types.KeyUsageTypeEncapsulateDecapsulate
	default:
		return types.KeySpecSymmetricDefault, types.KeyUsageTypeEncryptDecrypt
	}
}

// Regions of multi-Region keys.
const (
	primaryRegion = "us-east-1"
	replicaRegion = "eu-west-1"
	newRegion     = "ap-south-1"
)

// fixture is a key in a certain state, with the resources that operations need.
type fixture struct {
	*player
	t             *testing.T
	kind          kind
	state, origin string
	region        string // Region of the tested call; initially the key's first Region
	id, arn       string
	alias         string                    // the key has two more aliases that end in "-moved" and "-deleted"
	grants        [2]*kms.CreateGrantOutput // nil if the state does not allow grants
	made          []byte                    // ciphertext, signature, MAC or encapsulation that the tested call uses
	// imported holds a request to import the key's material for each Region. Import tokens are valid for a day.
	imported map[string]*kms.ImportKeyMaterialInput
	material []byte
}

func (f *fixture) call(region, operation string, in any) any {
	f.t.Helper()
	out, err := f.api.Invoke(region, operation, in)
	if err != nil {
		f.t.Fatalf("preparing a %s key of origin %s in state %s: %s: %v", f.kind, f.origin, f.state, operation, err)
	}
	return out
}

func (f *fixture) inStore() bool {
	return f.origin == "AWS_CLOUDHSM" || f.origin == "EXTERNAL_KEY_STORE"
}

// family reports whether the key is a multi-Region key and whether it has a replica before it enters its state.
func (f *fixture) family() (multiRegion, replica bool) {
	switch f.state {
	case "Creating":
		return true, false
	case "Updating", "PendingReplicaDeletion":
		return true, true
	default:
		return f.kind == related, f.kind == related && f.state != "PendingDeletion"
	}
}

// begin creates the enabled key and its replica.
func (f *fixture) begin() {
	f.t.Helper()
	f.imported = map[string]*kms.ImportKeyMaterialInput{}
	multiRegion, replica := f.family()
	spec, usage := f.kind.specification()
	in := &kms.CreateKeyInput{Origin: types.OriginType(f.origin), KeySpec: spec, KeyUsage: usage, MultiRegion: aws.Bool(multiRegion)}
	if f.inStore() {
		in.CustomKeyStoreId = aws.String(f.api.Store(in.Origin))
		in.KeySpec, in.KeyUsage = "", "" // custom key stores hold only symmetric encryption keys
	}
	if in.Origin == types.OriginTypeExternalKeyStore {
		in.XksKeyId = aws.String(rand.Text())
	}
	made := f.call(f.region, "CreateKey", in).(*kms.CreateKeyOutput).KeyMetadata
	f.id, f.arn = *made.KeyId, *made.Arn
	if f.origin == "EXTERNAL" {
		f.material = f.newMaterial()
		f.importInto(f.region)
	}
	f.use()
	if replica {
		f.call(primaryRegion, "ReplicateKey", &kms.ReplicateKeyInput{KeyId: &f.id, ReplicaRegion: aws.String(replicaRegion)})
	}
}

// finish puts the key into its state. Its replica must not be in a transient state any more.
func (f *fixture) finish() {
	f.t.Helper()
	_, replica := f.family()
	if replica && f.origin == "EXTERNAL" {
		f.importInto(replicaRegion)
	}
	if f.state == "Updating" {
		f.region = replicaRegion
	}
	if f.state != "Creating" {
		f.attach()
	}
	switch f.state {
	case "Disabled":
		f.call(primaryRegion, "DisableKey", &kms.DisableKeyInput{KeyId: &f.id})
	case "PendingDeletion", "PendingReplicaDeletion":
		f.call(primaryRegion, "ScheduleKeyDeletion", &kms.ScheduleKeyDeletionInput{KeyId: &f.id})
	case "PendingImport":
		f.call(primaryRegion, "DeleteImportedKeyMaterial", &kms.DeleteImportedKeyMaterialInput{KeyId: &f.id})
	case "Creating":
		f.call(primaryRegion, "ReplicateKey", &kms.ReplicateKeyInput{KeyId: &f.id, ReplicaRegion: aws.String(replicaRegion)})
		f.region = replicaRegion
		f.attach()
	case "Updating":
		f.call(primaryRegion, "UpdatePrimaryRegion", &kms.UpdatePrimaryRegionInput{KeyId: &f.id, PrimaryRegion: aws.String(replicaRegion)})
	}
	f.arn = *f.describe().Arn
}

func (f *fixture) describe() *types.KeyMetadata {
	f.t.Helper()
	return f.call(f.region, "DescribeKey", &kms.DescribeKeyInput{KeyId: &f.id}).(*kms.DescribeKeyOutput).KeyMetadata
}

// attach adds aliases, a tag and grants to the key. Keys in state Creating cannot have grants.
func (f *fixture) attach() {
	f.t.Helper()
	f.alias = "alias/" + f.id
	for _, name := range []string{f.alias, f.alias + "-moved", f.alias + "-deleted"} {
		f.call(f.region, "CreateAlias", &kms.CreateAliasInput{AliasName: &name, TargetKeyId: &f.id})
	}
	f.call(f.region, "TagResource", &kms.TagResourceInput{KeyId: &f.id, Tags: []types.Tag{{TagKey: aws.String("a"), TagValue: aws.String("b")}}})
	if f.state == "Creating" {
		return
	}
	for i := range f.grants {
		f.grants[i] = f.call(f.region, "CreateGrant", grantFor(f)).(*kms.CreateGrantOutput)
	}
}

// newMaterial returns new key material for an import.
func (f *fixture) newMaterial() []byte {
	f.t.Helper()
	switch f.kind {
	case signing, agreement:
		key := must.Value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(f.t)
		return must.Value(x509.MarshalPKCS8PrivateKey(key))(f.t)
	case encapsulation:
		return seedOfMLKEM768(f.t)
	default:
		return random(32)
	}
}

// seedOfMLKEM768 returns an ML-KEM-768 key in PKCS #8 format (RFC 9935).
func seedOfMLKEM768(t *testing.T) []byte {
	t.Helper()
	type identifier struct{ Algorithm asn1.ObjectIdentifier }
	seed := random(mlkem.SeedSize)
	der, err := asn1.Marshal(struct {
		Version   int
		Algorithm identifier
		Key       []byte
	}{0, identifier{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 4, 2}}, append([]byte{0x80, byte(len(seed))}, seed...)})
	must.Do(t, err)
	return der
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return b
}

func (f *fixture) importInto(region string) {
	f.t.Helper()
	f.imported[region] = f.wrapped(region, f.material)
	f.call(region, "ImportKeyMaterial", f.imported[region])
}

// importNext imports material for the next rotation.
func (f *fixture) importNext() {
	f.t.Helper()
	in := f.wrapped(f.region, f.newMaterial())
	in.ImportType = types.ImportTypeNewKeyMaterial
	f.call(f.region, "ImportKeyMaterial", in)
}

// wrapped returns a request to import material.
func (f *fixture) wrapped(region string, material []byte) *kms.ImportKeyMaterialInput {
	f.t.Helper()
	p := f.call(region, "GetParametersForImport", &kms.GetParametersForImportInput{
		KeyId: &f.id, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}).(*kms.GetParametersForImportOutput)
	public := must.Value(x509.ParsePKIXPublicKey(p.PublicKey))(f.t)
	sealed := must.Value(rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), material, nil))(f.t)
	return &kms.ImportKeyMaterialInput{
		KeyId: &f.id, ImportToken: p.ImportToken, EncryptedKeyMaterial: sealed,
		ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
	}
}

// message is the input of signatures and MACs.
var message = []byte("message")

// use creates the ciphertext, signature, MAC or encapsulation for later calls.
func (f *fixture) use() {
	f.t.Helper()
	switch f.kind {
	case signing:
		f.made = f.call(f.region, "Sign", &kms.SignInput{KeyId: &f.id, Message: message, SigningAlgorithm: ecdsaSHA256}).(*kms.SignOutput).Signature
	case mac:
		f.made = f.call(f.region, "GenerateMac", &kms.GenerateMacInput{KeyId: &f.id, Message: message, MacAlgorithm: hmacSHA256}).(*kms.GenerateMacOutput).Mac
	case agreement:
	case encapsulation:
		in := &kms.EncapsulateInput{KeyId: &f.id, EncapsulationAlgorithm: mlKEM}
		f.made = f.call(f.region, "Encapsulate", in).(*kms.EncapsulateOutput).SharedSecretCiphertextBlob
	default:
		f.made = f.call(f.region, "Encrypt", &kms.EncryptInput{KeyId: &f.id, Plaintext: message}).(*kms.EncryptOutput).CiphertextBlob
	}
}

// peer returns a new public key for a key agreement.
func peer(t *testing.T) []byte {
	t.Helper()
	key := must.Value(ecdh.P256().GenerateKey(rand.Reader))(t)
	return must.Value(x509.MarshalPKIXPublicKey(key.PublicKey()))(t)
}
