// Package hsmkey implements the keys in an HSM and their mechanisms. It knows nothing of users and attributes.
package hsmkey

import (
	"crypto"
	"crypto/sha1" //nolint:gosec // CloudHSM's check values
	"errors"

	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// Errors of Key.
var (
	// ErrMechanism is returned for a mechanism that the key does not have, or a wrong parameter.
	ErrMechanism = errors.New("hsmkey: the key does not have this mechanism")
	// ErrData is returned for data that the mechanism cannot process, such as a digest of another length.
	ErrData = errors.New("hsmkey: the data does not fit the mechanism")
	// ErrCiphertext is returned for data that was not encrypted with this key.
	ErrCiphertext = errors.New("hsmkey: not encrypted with this key")
	// ErrMaterial is returned for bytes that are no material of the type.
	ErrMaterial = errors.New("hsmkey: not the material of such a key")
)

// Key is ready for use by many callers at a time. The operations append their result to to.
type Key interface {
	Encrypt(to []byte, m hsmproto.Mechanism, parameter, plaintext []byte) ([]byte, error)
	Decrypt(to []byte, m hsmproto.Mechanism, parameter, ciphertext []byte) ([]byte, error)
	Sign(to []byte, m hsmproto.Mechanism, parameter, data []byte) ([]byte, error)
	// Quick reports whether each operation takes only microseconds.
	Quick() bool
}

// Deriver is a key from which others can be derived.
type Deriver interface {
	Derive(public []byte, hash crypto.Hash, info []byte, length int) ([]byte, error)
}

// without has the operations that a key does not have. The others are slow, unless the key says otherwise.
type without struct{}

func (without) Quick() bool { return false }

func (without) Encrypt([]byte, hsmproto.Mechanism, []byte, []byte) ([]byte, error) {
	return nil, ErrMechanism
}

func (without) Decrypt([]byte, hsmproto.Mechanism, []byte, []byte) ([]byte, error) {
	return nil, ErrMechanism
}

func (without) Sign([]byte, hsmproto.Mechanism, []byte, []byte) ([]byte, error) {
	return nil, ErrMechanism
}

// New returns a secret or private key. It does not keep material.
func New(keyType string, material []byte) (Key, error) {
	switch keyType {
	case hsmproto.TypeAES:
		return newAES(material)
	case hsmproto.TypeGeneric:
		return newGeneric(material)
	case hsmproto.TypeRSA:
		return parseRSA(material)
	case hsmproto.TypeEC:
		return parseEC(material)
	case hsmproto.TypeEd25519:
		return parseEd25519(material)
	case hsmproto.TypeMLDSA:
		return parseMLDSA(material)
	default:
		return nil, ErrMaterial
	}
}

// Material is a new key before it is in the HSM.
type Material struct {
	Type   string
	Secret secret.Bytes // raw, or PKCS #8 for private keys
	Public []byte       // SubjectPublicKeyInfo of a pair
	// Length is the length of Secret, and PublicLength that of the public key, as CloudHSM counts them.
	Length, PublicLength int
	CheckValue           []byte
}

const checkSize = 3 // bytes of a check value

// private is a private key.
type private interface {
	Key
	marshal() ([]byte, error)
	public() (der []byte, length int, err error)
}

// Import returns the material of a secret or private key that was made elsewhere, in its canonical form.
func Import(keyType string, material []byte) (Material, error) {
	k, err := New(keyType, material)
	if err != nil {
		return Material{}, ErrMaterial
	}
	if pair, ok := k.(private); ok {
		return pairMaterial(keyType, pair)
	}
	m := Material{Type: keyType, Secret: secret.New(append([]byte(nil), material...)), Length: len(material)}
	if a, ok := k.(*aesKey); ok {
		m.CheckValue = a.checkValue()
	}
	return m, nil
}

func pairMaterial(keyType string, k private) (m Material, err error) {
	m.Type = keyType
	if m.Public, m.PublicLength, err = k.public(); err != nil {
		return m, err
	}
	der, err := k.marshal()
	sum := sha1.Sum(m.Public)
	m.Secret, m.Length, m.CheckValue = secret.New(der), len(der), sum[:checkSize]
	if keyType == hsmproto.TypeMLDSA {
		m.Length = expandedSizes[m.PublicLength]
	}
	return m, err
}

// Public describes a public key that was made elsewhere.
func Public(der []byte) (Material, error) {
	sum := sha1.Sum(der)
	m := Material{Public: der, CheckValue: sum[:checkSize]}
	if k, err := parsePublicRSA(der); err == nil {
		m.Type, m.PublicLength = hsmproto.TypeRSA, publicLength(k)
		return m, nil
	}
	if k := PublicEd25519(der); k != nil {
		m.Type, m.PublicLength = hsmproto.TypeEd25519, len(k)
		return m, nil
	}
	if k := PublicMLDSA(der); k != nil {
		m.Type, m.PublicLength = hsmproto.TypeMLDSA, k.Parameters().PublicKeySize()
		return m, nil
	}
	k, err := parsePublicEC(der)
	if err != nil {
		return m, errors.Join(ErrMaterial, pkcs8.ErrMalformed)
	}
	m.Type, m.PublicLength = hsmproto.TypeEC, len(k.Point())
	return m, nil
}
