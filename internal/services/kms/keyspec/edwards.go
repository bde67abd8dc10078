package keyspec

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha512"
	"crypto/x509"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/crypto/pkcs8"
)

// edwardsKey signs with Ed25519 and Ed25519ph.
type edwardsKey struct{ private ed25519.PrivateKey }

func generateEdwards() (keyImpl, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	return &edwardsKey{private}, nil
}

func parseEdwards(material []byte) (keyImpl, error) {
	private, err := pkcs8.ParseStandard[ed25519.PrivateKey](material)
	if err != nil {
		return nil, ErrMaterial
	}
	return &edwardsKey{private}, nil
}

func (k *edwardsKey) material() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(k.private) }

func (k *edwardsKey) public() ([]byte, error) { return x509.MarshalPKIXPublicKey(k.private.Public()) }

func (k *edwardsKey) sign(algorithm types.SigningAlgorithmSpec, as types.MessageType, message []byte) ([]byte, error) {
	message, options, err := edwardsMessage(algorithm, as, message)
	if err != nil {
		return nil, err
	}
	return k.private.Sign(nil, message, options)
}

func (k *edwardsKey) verify(algorithm types.SigningAlgorithmSpec, as types.MessageType, message, signature []byte) (bool, error) {
	message, options, err := edwardsMessage(algorithm, as, message)
	if err != nil {
		return false, err
	}
	public, _ := k.private.Public().(ed25519.PublicKey)
	return ed25519.VerifyWithOptions(public, message, signature, options) == nil, nil
}

// edwardsMessage returns the message to sign. For Ed25519ph, AWS hashes a DIGEST again, and only a
// PRE_HASH is signed as it is (AWS KMS API Reference, Sign, MessageType).
func edwardsMessage(algorithm types.SigningAlgorithmSpec, as types.MessageType, message []byte) ([]byte, *ed25519.Options, error) {
	pure := algorithm == types.SigningAlgorithmSpecEd25519Sha512
	if !pure && algorithm != types.SigningAlgorithmSpecEd25519PhSha512 {
		return nil, nil, ErrAlgorithm
	}

	isHash := !pure && len(message) == sha512.Size
	switch {
	case as == types.MessageTypeRaw && pure:
		return message, &ed25519.Options{}, nil
	case as == types.MessageTypeRaw, as == types.MessageTypeDigest && isHash:
		sum := sha512.Sum512(message)
		return sum[:], &ed25519.Options{Hash: crypto.SHA512}, nil
	case as == types.MessageTypePreHash && isHash:
		return message, &ed25519.Options{Hash: crypto.SHA512}, nil
	default:
		return nil, nil, ErrMessage
	}
}
