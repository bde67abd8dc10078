package keyspec

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/crypto/ecc"
)

var curves = map[types.KeySpec]ecc.Curve{
	types.KeySpecEccNistP256:   ecc.P256,
	types.KeySpecEccNistP384:   ecc.P384,
	types.KeySpecEccNistP521:   ecc.P521,
	types.KeySpecEccSecgP256k1: ecc.Secp256k1,
}

// ecKey signs or derives secrets.
type ecKey struct {
	spec    *Spec
	private ecc.PrivateKey
}

func generateEC(s *Spec) (keyImpl, error) {
	private, err := ecc.Generate(curves[s.Name])
	if err != nil {
		return nil, err
	}
	return &ecKey{s, private}, nil
}

func parseEC(s *Spec, material []byte) (keyImpl, error) {
	private, err := ecc.Parse(material)
	if err != nil || private.Public().Curve() != curves[s.Name] {
		return nil, ErrMaterial
	}
	return &ecKey{s, private}, nil
}

func (k *ecKey) material() ([]byte, error) { return k.private.Marshal() }

func (k *ecKey) public() ([]byte, error) { return k.private.Public().Marshal() }

func (k *ecKey) sign(algorithm types.SigningAlgorithmSpec, as types.MessageType, message []byte) ([]byte, error) {
	sum, err := k.digest(algorithm, as, message)
	if err != nil {
		return nil, err
	}
	return k.private.Sign(sum)
}

func (k *ecKey) verify(algorithm types.SigningAlgorithmSpec, as types.MessageType, message, signature []byte) (bool, error) {
	sum, err := k.digest(algorithm, as, message)
	return err == nil && k.private.Public().Verify(sum, signature), err
}

func (k *ecKey) digest(algorithm types.SigningAlgorithmSpec, as types.MessageType, message []byte) ([]byte, error) {
	if !slices.Contains(k.spec.SigningAlgorithms(), algorithm) {
		return nil, ErrAlgorithm
	}
	sum, _, err := digest(algorithm, as, message)
	return sum, err
}

func (k *ecKey) agree(peer *PublicKey) ([]byte, error) {
	shared, err := k.private.Agree(peer.key)
	if err != nil {
		return nil, ErrPublicKey
	}
	return shared, nil
}

// PublicKey is the peer's public key in a key agreement.
type PublicKey struct{ key ecc.PublicKey }

// ParsePublic parses a DER-encoded SubjectPublicKeyInfo. It returns ErrPublicKey unless the key is on the spec's curve.
func ParsePublic(spec types.KeySpec, der []byte) (*PublicKey, error) {
	key, err := ecc.ParsePublic(der)
	if err != nil || key.Curve() != curves[spec] {
		return nil, ErrPublicKey
	}
	return &PublicKey{key}, nil
}
