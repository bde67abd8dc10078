package material

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
	"keyward/internal/services/kms/keywrap"
)

// An import token is stored by the client, not by keyward. It is sealed with the root key for one KMS key and contains
//
//	version (1) ‖ wrapping algorithm (1) ‖ expiry in milliseconds (8) ‖ wrapping private key (PKCS #8)
//
// So the number of outstanding tokens is unlimited, and tokens cannot be forged or used for another key.

const (
	importVersion = 1
	importHeader  = 1 + 1 + 8
)

var (
	errImportToken  = fault.New("InvalidImportTokenException", "")
	errExpiredToken = fault.New("ExpiredImportTokenException",
		"The request was rejected because the specified import token is expired. Use GetParametersForImport to get a new "+
			"import token and public key, use the new public key to encrypt the key material, and then try the request again.")
)

// wrappingAlgorithms lists the supported algorithms. Tokens contain the index, so the order must not change.
var wrappingAlgorithms = []types.AlgorithmSpec{
	types.AlgorithmSpecRsaesOaepSha1, types.AlgorithmSpecRsaesOaepSha256,
	types.AlgorithmSpecRsaAesKeyWrapSha1, types.AlgorithmSpecRsaAesKeyWrapSha256,
}

// wrappingSizes maps the specs of wrapping keys to their size in bits.
var wrappingSizes = map[types.WrappingKeySpec]int{
	types.WrappingKeySpecRsa2048: 2048, types.WrappingKeySpecRsa3072: 3072, types.WrappingKeySpecRsa4096: 4096,
}

// importToken is a decrypted token.
type importToken struct {
	algorithm types.AlgorithmSpec
	validTo   time.Time
	key       *rsa.PrivateKey
}

// tokenPurpose returns the sealing purpose for tokens of k.
func tokenPurpose(k *keys.Key) string { return "kms import parameters of " + k.ARN() }

// sealToken encrypts a token for k.
func (d *DefaultStore) sealToken(k *keys.Key, t *importToken) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(t.key)
	if err != nil {
		return nil, fmt.Errorf("kms: encoding a wrapping key: %w", err)
	}
	defer clear(der)
	plain := make([]byte, 0, importHeader+len(der))
	plain = append(plain, importVersion, byte(slices.Index(wrappingAlgorithms, t.algorithm)))
	plain = binary.BigEndian.AppendUint64(plain, uint64(t.validTo.UnixMilli()))
	plain = append(plain, der...)
	defer clear(plain)
	return d.root.Seal(tokenPurpose(k), plain)
}

// openToken decrypts a token. It returns errImportToken if the token does not belong to k.
func (d *DefaultStore) openToken(k *keys.Key, sealed []byte) (*importToken, error) {
	plain, err := d.root.Open(tokenPurpose(k), sealed)
	if err != nil {
		return nil, errImportToken.Because(err)
	}
	defer clear(plain)
	if len(plain) < importHeader || plain[0] != importVersion || int(plain[1]) >= len(wrappingAlgorithms) {
		return nil, errImportToken.Because(errors.New("kms: an import token of another version"))
	}
	key, err := x509.ParsePKCS8PrivateKey(plain[importHeader:])
	if err != nil {
		return nil, fmt.Errorf("kms: reading a wrapping key: %w", err)
	}
	private, ok := key.(*rsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("kms: a wrapping key is a %T", key)
	}
	validTo := time.UnixMilli(int64(binary.BigEndian.Uint64(plain[2:]))).UTC()
	return &importToken{wrappingAlgorithms[plain[1]], validTo, private}, nil
}

// ImportParameters returns a token for importing material into k, and the public key that encrypts the material.
func (d *DefaultStore) ImportParameters(
	ctx context.Context, k *keys.Key, algorithm types.AlgorithmSpec, spec types.WrappingKeySpec, validTo time.Time,
) (token, public []byte, err error) {
	private, err := d.wrappingKey(ctx, spec)
	if err != nil {
		return nil, nil, err
	}
	if token, err = d.sealToken(k, &importToken{algorithm, validTo, private}); err != nil {
		return nil, nil, err
	}
	if public, err = x509.MarshalPKIXPublicKey(&private.PublicKey); err != nil {
		return nil, nil, fmt.Errorf("kms: encoding a wrapping key: %w", err)
	}
	return token, public, nil
}

// wrappingKey generates an RSA key, which can take several seconds.
func (d *DefaultStore) wrappingKey(ctx context.Context, spec types.WrappingKeySpec) (*rsa.PrivateKey, error) {
	slot, err := d.rsaGeneration.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	key, err := d.NewWrappingKey(wrappingSizes[spec])
	if err != nil {
		return nil, fmt.Errorf("kms: making a wrapping key: %w", err)
	}
	return key, nil
}

// EndImportTokens expires the tokens from before the rotation to a secret of the root key. An earlier secret opens their wrapping keys, and
// can forge them.
func (d *DefaultStore) EndImportTokens(secret int) { d.oldestTokens.Store(int64(secret)) }

// Unwrap decrypts imported material for k with its token, and encrypts it with the root key.
func (d *DefaultStore) Unwrap(ctx context.Context, k *keys.Key, token, encrypted []byte, now time.Time) (m keys.MaterialRecord, err error) {
	slot, err := d.privateKeyUse.acquire(ctx)
	if err != nil {
		return m, err
	}
	defer slot.Release()

	t, err := d.openToken(k, token)
	if err != nil {
		return m, err
	}
	if !t.validTo.After(now) || rootkey.IsOlder(token, int(d.oldestTokens.Load())) {
		return m, errExpiredToken
	}
	if len(encrypted) < t.key.Size() {
		return m, exception.Invalid("Invalid encrypted key size.")
	}
	material, err := keywrap.Unwrap(t.algorithm, t.key, encrypted)
	if err != nil {
		return m, exception.InvalidCiphertext(err)
	}
	defer material.Wipe()
	return d.receive(k, material)
}

// CheckWrapping rejects combinations that AWS KMS does not support (AWS KMS Developer Guide, "Select a wrapping
// algorithm").
func CheckWrapping(algorithm types.AlgorithmSpec, wrappingKey types.WrappingKeySpec, spec types.KeySpec) error {
	if !slices.Contains(wrappingAlgorithms, algorithm) || wrappingSizes[wrappingKey] == 0 {
		return exception.Unsupported("Wrapping algorithm %s and wrapping key spec %s are not supported.", algorithm, wrappingKey)
	}
	direct := algorithm == types.AlgorithmSpecRsaesOaepSha1 || algorithm == types.AlgorithmSpecRsaesOaepSha256
	short := wrappingKey == types.WrappingKeySpecRsa2048
	var compatible bool
	switch {
	case keyspec.IsRSA(spec):
		compatible = !direct // RSA private keys are too long for RSAES-OAEP alone
	case spec == types.KeySpecEccNistP521:
		compatible = !direct || !short
	case keyspec.Asymmetric(spec):
		compatible = true // ML-DSA and ML-KEM keys can be imported as seeds, which are short
	default: // symmetric and HMAC keys
		compatible = direct
	}
	if !compatible {
		return exception.Invalid("Wrapping algorithm %s and wrapping key spec %s cannot be used to import a %s key.", algorithm, wrappingKey, spec)
	}
	return nil
}

// receive checks imported material for k and encrypts it.
func (d *DefaultStore) receive(k *keys.Key, material secret.Bytes) (keys.MaterialRecord, error) {
	canonical, err := canonicalMaterial(k, material)
	if err != nil {
		return keys.MaterialRecord{}, err
	}
	defer canonical.Wipe()
	if id := knownID(k, canonical.Expose()); k.Record(id) != nil { // the key was created with it
		return d.wrapAs(id, k, canonical.Expose())
	}
	return d.wrap(k, canonical.Expose())
}
