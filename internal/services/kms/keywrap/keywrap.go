// Package keywrap wraps and unwraps key material for import (AWS KMS Developer Guide, "Importing key material"). It
// supports RSAES-OAEP and PKCS #11's CKM_RSA_AES_KEY_WRAP, which wraps the material with an AES key (RFC 5649) and the
// AES key with RSA-OAEP.
package keywrap

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	_ "crypto/sha1"   // for OAEP
	_ "crypto/sha256" // likewise

	"keyward/internal/base/crypto/aeskw"
	"keyward/internal/base/secret"
)

// ErrUnwrap is returned if the data was not wrapped with this key and algorithm. It does not reveal the exact cause.
var ErrUnwrap = errors.New("keywrap: cannot be unwrapped")

// maxWrapped is the maximum size of EncryptedKeyMaterial in the KMS API, in bytes.
const maxWrapped = 6144

// algorithm is a wrapping algorithm. If withAES is set, RSA wraps an AES key, which wraps the material.
type algorithm struct {
	hash    crypto.Hash
	withAES bool
}

var algorithms = map[types.AlgorithmSpec]algorithm{
	types.AlgorithmSpecRsaesOaepSha1:       {crypto.SHA1, false},
	types.AlgorithmSpecRsaesOaepSha256:     {crypto.SHA256, false},
	types.AlgorithmSpecRsaAesKeyWrapSha1:   {crypto.SHA1, true},
	types.AlgorithmSpecRsaAesKeyWrapSha256: {crypto.SHA256, true},
}

// Unwrap decrypts wrapped material with the private wrapping key. It returns ErrUnwrap unless the algorithm is unknown.
func Unwrap(name types.AlgorithmSpec, private *rsa.PrivateKey, wrapped []byte) (secret.Bytes, error) {
	a, ok := algorithms[name]
	if !ok {
		return secret.Bytes{}, fmt.Errorf("keywrap: no algorithm %s", name)
	}
	if len(wrapped) > maxWrapped {
		return secret.Bytes{}, ErrUnwrap
	}
	if !a.withAES {
		return open(a, private, wrapped)
	}
	material, err := aeskw.UnwrapRSA(private, a.hash, wrapped)
	if err != nil {
		return secret.Bytes{}, ErrUnwrap
	}
	return secret.New(material), nil
}

func open(a algorithm, private *rsa.PrivateKey, wrapped []byte) (secret.Bytes, error) {
	if len(wrapped) != private.Size() { // DecryptOAEP accepts shorter ciphertexts, but RFC 8017, section 7.1.2 does not
		return secret.Bytes{}, ErrUnwrap
	}
	opened, err := private.Decrypt(nil, wrapped, &rsa.OAEPOptions{Hash: a.hash})
	if err != nil {
		return secret.Bytes{}, ErrUnwrap
	}
	return secret.New(opened), nil
}

// Wrap encrypts material with the public wrapping key, given as SubjectPublicKeyInfo.
func Wrap(name types.AlgorithmSpec, public []byte, material secret.Bytes) ([]byte, error) {
	a, ok := algorithms[name]
	parsed, err := x509.ParsePKIXPublicKey(public)
	key, isRSA := parsed.(*rsa.PublicKey)
	if err != nil || !isRSA || !ok {
		return nil, errors.Join(fmt.Errorf("keywrap: not an RSA public key for %s", name), err)
	}
	if !a.withAES {
		return rsa.EncryptOAEP(a.hash.New(), rand.Reader, key, material.Expose(), nil)
	}
	return aeskw.WrapRSA(key, a.hash, material.Expose())
}
