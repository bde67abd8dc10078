package keyspec

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
)

// Errors caused by invalid parameters.
var (
	// ErrMaterial: the bytes are not valid material for the spec.
	ErrMaterial = errors.New("keyspec: not material of this key spec")
	// ErrAlgorithm: the key does not support the algorithm.
	ErrAlgorithm = errors.New("keyspec: not an algorithm of this key")
	// ErrMessage: the algorithm does not support the message's length or type.
	ErrMessage = errors.New("keyspec: the message does not fit the algorithm")
	// ErrCiphertext: the bytes were not encrypted or encapsulated with this key.
	ErrCiphertext = errors.New("keyspec: not a ciphertext of this key")
	// ErrPublicKey: the bytes are not a public key on the same curve.
	ErrPublicKey = errors.New("keyspec: not a public key on this key's curve")
)

// Key is a parsed key. It is safe for concurrent use.
type Key struct {
	Spec *Spec
	impl keyImpl
}

// keyImpl implements one family of keys. It also implements the interfaces for its operations: signer, cipherer,
// agreer, encapsulator or authenticator.
type keyImpl interface {
	// material returns the material in canonical form. The caller must wipe it.
	material() ([]byte, error)
	// public returns the public key as DER-encoded SubjectPublicKeyInfo, or nil for symmetric keys.
	public() ([]byte, error)
}

type (
	signer interface {
		sign(types.SigningAlgorithmSpec, types.MessageType, []byte) ([]byte, error)
		verify(types.SigningAlgorithmSpec, types.MessageType, []byte, []byte) (bool, error)
	}
	cipherer interface {
		encrypt(types.EncryptionAlgorithmSpec, []byte) ([]byte, error)
		decrypt(types.EncryptionAlgorithmSpec, []byte) ([]byte, error)
	}
	agreer interface {
		agree(peer *PublicKey) ([]byte, error)
	}
	encapsulator interface {
		encapsulate() (shared, ciphertext []byte, err error)
		decapsulate(ciphertext []byte) ([]byte, error)
	}
	authenticator interface {
		mac(types.MacAlgorithmSpec, []byte) ([]byte, error)
	}
)

// Generate generates material in canonical form. For RSA keys of 4096 bits this takes seconds.
func (s *Spec) Generate() (secret.Bytes, error) {
	if s.size > 0 && s.family != rsaFamily {
		raw := make([]byte, s.size)
		_, err := rand.Read(raw)
		return secret.New(raw), err
	}
	made, err := s.generate()
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("keyspec: making a key of %s: %w", s.Name, err)
	}
	material, err := made.material()
	return secret.New(material), err
}

// Parse parses material. It returns ErrMaterial if the material is not in canonical form. The key does not refer to the
// bytes of material.
func (s *Spec) Parse(material []byte) (*Key, error) {
	h, err := s.parse(material)
	if err != nil {
		return nil, err
	}
	return &Key{s, h}, nil
}

// Material returns the key's material in canonical form.
func (k *Key) Material() (secret.Bytes, error) {
	m, err := k.impl.material()
	return secret.New(m), err
}

// PublicKey returns the public key as DER-encoded SubjectPublicKeyInfo, or nil for symmetric keys.
func (k *Key) PublicKey() ([]byte, error) { return k.impl.public() }

// Sign signs a message. It hashes messages of type RAW. The caller has hashed those of the other
// types. PSS salts have the length of the hash. ECDSA signatures are DER-encoded.
func (k *Key) Sign(algorithm types.SigningAlgorithmSpec, as types.MessageType, message []byte) ([]byte, error) {
	if h, ok := k.impl.(signer); ok {
		return h.sign(algorithm, as, message)
	}
	return nil, ErrAlgorithm
}

// Verify reports whether the signature is valid. It returns the same errors as Sign.
func (k *Key) Verify(algorithm types.SigningAlgorithmSpec, as types.MessageType, message, signature []byte) (bool, error) {
	if h, ok := k.impl.(signer); ok {
		return h.verify(algorithm, as, message, signature)
	}
	return false, ErrAlgorithm
}

// Encrypt encrypts up to MaxPlaintext bytes with the public key.
func (k *Key) Encrypt(algorithm types.EncryptionAlgorithmSpec, plaintext []byte) ([]byte, error) {
	if h, ok := k.impl.(cipherer); ok {
		return h.encrypt(algorithm, plaintext)
	}
	return nil, ErrAlgorithm
}

// Decrypt decrypts the result of Encrypt, or returns ErrCiphertext.
func (k *Key) Decrypt(algorithm types.EncryptionAlgorithmSpec, ciphertext []byte) ([]byte, error) {
	if h, ok := k.impl.(cipherer); ok {
		return h.decrypt(algorithm, ciphertext)
	}
	return nil, ErrAlgorithm
}

// MAC returns the HMAC of a message.
func (k *Key) MAC(algorithm types.MacAlgorithmSpec, message []byte) ([]byte, error) {
	if h, ok := k.impl.(authenticator); ok {
		return h.mac(algorithm, message)
	}
	return nil, ErrAlgorithm
}

// Agree returns the x coordinate of the shared ECDH point.
func (k *Key) Agree(peer *PublicKey) ([]byte, error) {
	if h, ok := k.impl.(agreer); ok {
		return h.agree(peer)
	}
	return nil, ErrAlgorithm
}

// Encapsulate returns a 32-byte shared secret and its ciphertext.
func (k *Key) Encapsulate() (shared, ciphertext []byte, err error) {
	if h, ok := k.impl.(encapsulator); ok {
		return h.encapsulate()
	}
	return nil, nil, ErrAlgorithm
}

// Decapsulate returns the shared secret of a ciphertext. For an invalid ciphertext of the right length it returns an
// unrelated secret (FIPS 203, implicit rejection). For any other length it returns a LengthError.
func (k *Key) Decapsulate(ciphertext []byte) ([]byte, error) {
	if h, ok := k.impl.(encapsulator); ok {
		return h.decapsulate(ciphertext)
	}
	return nil, ErrAlgorithm
}

func (s *Spec) generate() (keyImpl, error) {
	switch s.family {
	case rsaFamily:
		return generateRSA(s)
	case elliptic:
		return generateEC(s)
	case edwards:
		return generateEdwards()
	case mlDSA:
		return generateMLDSA(s)
	case mlKEM:
		return generateMLKEM(s)
	default:
		return nil, ErrAlgorithm
	}
}

func (s *Spec) parse(material []byte) (keyImpl, error) {
	switch s.family {
	case rsaFamily:
		return parseRSA(s, material)
	case elliptic:
		return parseEC(s, material)
	case edwards:
		return parseEdwards(material)
	case mlDSA:
		return parseMLDSA(s, material)
	case mlKEM:
		return parseMLKEM(s, material)
	default:
		return parseRaw(s, material)
	}
}
